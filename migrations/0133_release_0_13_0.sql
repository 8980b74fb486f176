-- The one migration of 0.13.0. It ends all earlier releases, which would run simulated services on a live database and
-- would start without the shop's settings file.

-- Start of the functions that `make migration` copies from migrations/functions. It overwrites this block.
-- End of the copied functions.

SELECT end_older_processes();
