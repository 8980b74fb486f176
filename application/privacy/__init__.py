"""People and what we know of them: forget somebody, tell him what there is, keep the keys.

find.py        whose keys are meant by a customer's id, an e-mail address or the order of a guest
forget.py      destroy the keys of people, in an order that leaves nothing behind
forgotten.py   the list of those who were forgotten, which is kept outside the database
letters.py     the dead letters in which somebody is found
returned.py    who was forgotten and is known again, because an older backup was restored
export.py      everything about a person as one document
seal.py        seal what earlier releases stored in plain text
"""
