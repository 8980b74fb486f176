"""Read and write the files that people exchange with Orderwright: CSV, XLSX, JSON, HTML, text and secrets."""
