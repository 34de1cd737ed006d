-- Tells the pages that the table has changed. They get the message after the commit, so one is enough for a transaction,
-- however many rows it changes. Each role that changes the table needs the right to call `wingbeat.broadcast`.
CREATE FUNCTION dashboard.announce_change() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF current_setting('dashboard.announced', true) IS DISTINCT FROM 'yes' THEN
        PERFORM set_config('dashboard.announced', 'yes', true); -- until the transaction ends
        PERFORM wingbeat.broadcast('orders', 'changed', '{}');
    END IF;
    RETURN NULL;
END $$;

-- Other queries of the table wait while this file waits for its lock.
SET LOCAL lock_timeout = '3s';

-- An earlier version of this example had triggers that sent each row.
DROP FUNCTION IF EXISTS dashboard.broadcast_change CASCADE;

CREATE TRIGGER changed AFTER INSERT OR UPDATE OR DELETE OR TRUNCATE ON dashboard.orders
    FOR EACH STATEMENT EXECUTE FUNCTION dashboard.announce_change();
