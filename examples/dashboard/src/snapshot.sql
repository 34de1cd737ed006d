-- All that the page shows. It is one statement, so the totals and the rows are from the same moment.
SELECT json_build_object(
    'count', count(*),
    'unpaid', count(*) FILTER (WHERE state = 'new'),
    'sum', coalesce(sum(total), 0),
    'orders', (
        SELECT coalesce(json_agg(newest ORDER BY id DESC), '[]')
        FROM (SELECT id, customer, total, state FROM dashboard.orders ORDER BY id DESC LIMIT 100) newest
    )
)::text
FROM dashboard.orders
