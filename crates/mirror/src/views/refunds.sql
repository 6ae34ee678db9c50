SELECT refund.data->>'id' AS id,
       p.id AS payment_id,
       p.data->>'order_id' AS order_id,
       refund.data->>'status' AS status,
       refund.data->'amount'->>'currency' AS currency,
       (refund.data->'amount'->>'amount')::bigint AS amount,
       refund.data->>'reason' AS reason,
       (refund.data->>'created_at')::timestamptz AS created_at
FROM payment AS p, jsonb_array_elements(p.data->'refunds') AS refund (data)
