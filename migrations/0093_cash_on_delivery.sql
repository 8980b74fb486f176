-- `OrderPlaced` can now state an amount that the customer pays on delivery. Older workers cannot read it.

SELECT end_older_processes();
