-- Older processes cannot read schema 6 of ShopOrderRead, which says who records the payment of a shop's order.

SELECT end_older_processes();
