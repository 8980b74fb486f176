"""`orderwright watch`: tells the staff of the shop by mail what a person must decide or mend, and how the day was."""
