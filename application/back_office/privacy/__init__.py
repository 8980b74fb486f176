"""Personal data use cases: GDPR erasure and export, and encryption of data stored by earlier releases."""
