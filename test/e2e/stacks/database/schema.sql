create table orders (item text not null);
