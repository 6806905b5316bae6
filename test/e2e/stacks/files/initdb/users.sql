create extension pgcrypto;
create table users (name text primary key, password text not null);
insert into users values ('ada', crypt('example', gen_salt('bf')));
