import t from "tap";
import { compareFileFormats, findDataPath } from "../../../src/model/spec/database-server.ts";
import { template } from "../../builders.ts";

t.test("compareFileFormats reads the database's version from each image's tag", async (t) => {
  for (const [image, other, expected] of [
    ["postgres:17-alpine", "postgres:16.4@sha256:1", "newer"],
    ["postgres:16.1", "registry.test:5000/postgres:16.4-bookworm", "same"],
    ["postgres:9.5", "postgres:9.6", "older"],
    ["postgis/postgis:17-3.4", "postgres:16", "newer"],
    ["pgvector/pgvector:0.8.0-pg16", "pgvector/pgvector:pg16", "same"],
    ["timescale/timescaledb:2.17.0-pg17", "timescale/timescaledb:latest-pg16", "newer"],
    ["bitnami/postgresql:15.4.0-debian-12-r1", "bitnami/postgresql:16", "older"],
    ["postgres", "postgres:16", "unknown"],
    ["acme/postgres:20270101", "acme/postgres:1.2", "unknown"],
    ["ankane/pgvector:v0.5.1", "postgres:16", "unknown"],
    ["mysql:8.4.1", "mysql:8.4.2", "same"],
    ["mysql:8.0.35", "mysql:8.0.36", "older"],
    ["mysql:8.4", "mariadb:11.4", "unknown"],
    ["mariadb:11", "mariadb:11.4", "unknown"],
    ["mongo:7", "mongo:8.0", "older"],
    ["elasticsearch:8.15.0", "elasticsearch:8.15.1", "older"],
    ["shop-db:1", "shop-db:2", "unknown"],
  ] as const) {
    t.equal(compareFileFormats({ image }, { image: other }), expected, `${image} against ${other}`);
  }
});

t.test("findDataPath prefers the spec to the image's default", async (t) => {
  for (const [fields, expected] of [
    [{ image: "postgres:17" }, "/var/lib/postgresql/data"],
    [{ image: "postgres:18.1" }, "/var/lib/postgresql/18/docker"],
    [{ image: "postgres:latest" }, undefined],
    [{ image: "postgres", environment: { PGDATA: "/pg" } }, "/pg"],
    [{ image: "postgres:17", environment: { PGDATA: "$(ROOT)/pg" } }, undefined],
    [{ image: "bitnami/postgresql:16" }, "/bitnami/postgresql/data"],
    [{ image: "public.ecr.aws/docker/library/postgres:17" }, "/var/lib/postgresql/data"],
    [{ image: "dhi.io/postgres:17" }, undefined],
    [{ image: "lscr.io/linuxserver/mariadb:11.4.5" }, undefined],
    [{ image: "mysql:8", environment: { PGDATA: "/pg" } }, "/var/lib/mysql"],
    [{ image: "mysql:8", command: ["--datadir=/db"] }, "/db"],
    [{ image: "mongo:8", command: ["mongod", "--dbpath", "/db"] }, "/db"],
  ] satisfies [Parameters<typeof template>[0], string | undefined][]) {
    t.equal(findDataPath(template(fields)), expected, JSON.stringify(fields));
  }
});
