from pathlib import Path

from common import sql

sql("create table if not exists migrations (number int primary key)")
for file in sorted(Path("migrations").iterdir()):
    if int(file.stem) not in sql("select number from migrations"):
        sql(f"{file.read_text()}; insert into migrations values ({file.stem})")
