from orderwright import OrderProducer

order = {
    "order_id": "SHOP-2026-000123", "customer_id": "C-4711", "currency": "EUR", "shipping": 490, "total": 3080,
    "lines": [{"sku": "CUP-BLUE", "name": "Blue cup", "quantity": 2, "amount": 2590}],
    "email": "customer@example.com",
    "ship_to": {"name": "Example Customer", "street": "1 High St", "postal_code": "N1 9GU", "city": "London",
                "country": "GB"},
    "payment": {"token": "tok_1NvX"},
}  # fmt: skip
with OrderProducer.connect() as producer:
    print(producer.submit(order))
