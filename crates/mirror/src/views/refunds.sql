SELECT refund.data->>'id' AS id,
       p.id AS payment_id,
       p.data->>'order_id' AS order_id,
       refund.data->>'status' AS status,
       refund.data->'amount'->>'currency' AS currency,
       (refund.data->'amount'->>'amount')::bigint AS amount,
       -- The order has the reason. The id of a repeated refund ends with a dash and a number.
       (SELECT asked.data->>'reason'
        FROM "order" AS o,
             jsonb_array_elements((o.data->'refunds') || (o.data->'returns') || (o.data->'cancellations')) AS asked (data)
        WHERE o.id = p.data->>'order_id' AND asked.data->>'id' = split_part(refund.data->>'id', '-', 1)) AS reason,
       refund.data->>'reason' AS error,
       (refund.data->>'created_at')::timestamptz AS created_at
FROM {payment} AS p, jsonb_array_elements(p.data->'refunds') AS refund (data)
WHERE p._has_refunds
