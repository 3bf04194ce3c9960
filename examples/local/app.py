"""A FastAPI application with a slow database and a cache. README.md shows how to run it."""

import contextlib
import sqlite3
import tempfile
import time
from collections.abc import Iterator
from typing import Annotated

from fastapi import Depends, FastAPI, HTTPException, Query
from pydantic import BaseModel
from shop import Stats, category, product  # rendered from app.toml

directory = tempfile.TemporaryDirectory()
DATABASE = f"{directory.name}/shop.db"
with contextlib.closing(sqlite3.connect(DATABASE)) as setup:
    setup.executescript("""
        CREATE TABLE categories (category_id PRIMARY KEY, category);
        CREATE TABLE products (id PRIMARY KEY, name, in_stock, category_id);
        INSERT INTO categories VALUES (1, 'Tea'), (2, 'Cups');
        INSERT INTO products VALUES (1, 'Assam', 1, 1), (2, 'Sencha', 0, 1), (3, 'Mug', 1, 2);
    """)


def connect() -> Iterator[sqlite3.Connection]:
    with contextlib.closing(sqlite3.connect(DATABASE, check_same_thread=False)) as db:
        db.row_factory = sqlite3.Row
        yield db


Database = Annotated[sqlite3.Connection, Depends(connect)]
api = FastAPI()


class Product(BaseModel):
    name: str
    in_stock: bool
    category_id: int
    category: str


@product.batch_source
def load_products(ids: list[int], db: sqlite3.Connection) -> dict[int, Product]:
    time.sleep(0.2)  # an expensive query
    query = f"SELECT * FROM products JOIN categories USING (category_id) WHERE id IN ({','.join('?' * len(ids))})"
    return {row["id"]: Product(**row) for row in db.execute(query, ids)}


@api.get("/products/{product_id}")
def get_product(product_id: int, db: Database) -> Product:
    if found := load_products([product_id], db):
        return found[product_id]
    raise HTTPException(404)


@api.get("/products")
def get_products(id: Annotated[list[int], Query()], db: Database) -> list[str]:
    return [f"{one.category}/{one.name}" for one in load_products(id, db).values()]


@api.put("/products/{product_id}")
def rename_product(product_id: int, name: str, db: Database) -> str:
    with product.changing(product_id), db:  # `db` commits inside the block
        db.execute("UPDATE products SET name = ? WHERE id = ?", [name, product_id])
    return name


@api.put("/categories/{category_id}")
def rename_category(category_id: int, name: str, db: Database) -> str:
    with category.changing(category_id), db:
        db.execute("UPDATE categories SET category = ? WHERE category_id = ?", [name, category_id])
    return name


@api.get("/stats")
def get_stats() -> Stats:
    return product.stats
