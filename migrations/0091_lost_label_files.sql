-- `LabelPurchased` can now record a lost label file, and `PaymentSynced` can name an encrypted token. Older workers can
-- handle neither.

SELECT end_older_processes();
