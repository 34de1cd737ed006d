-- Changes the tables of version 1. It locks neither the outbox nor the log, so applications do not wait.
IF old_version = 1 THEN
  -- Nodes lock these tables in this order.
  LOCK wingbeat.leases, wingbeat.owners;
  ALTER TABLE wingbeat.owners DROP CONSTRAINT owners_lease_fkey;
  DROP INDEX wingbeat.owners_lease_idx;
  ALTER TABLE wingbeat.leases DROP CONSTRAINT leases_pkey, ADD PRIMARY KEY (ends_at, id);
  -- A claim that began with the old function would be wrong without the foreign key. Now it fails, and is repeated.
  ALTER TABLE wingbeat.owners RENAME lease TO lease_id;
END IF;
