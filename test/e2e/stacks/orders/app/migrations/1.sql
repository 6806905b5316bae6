create table orders (id serial primary key, taken_by int not null, shipped_by int);
create table starts (program text, version int, schema int);
