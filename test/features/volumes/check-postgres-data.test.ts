import t from "tap";
import type { ContainerRequest } from "../../../src/agent/runtime/index.ts";
import { checkPostgresData } from "../../../src/features/volumes/io/check-postgres-data.ts";
import { serviceSpec, template } from "../../builders.ts";

const target = "/var/lib/postgresql/data";
const version17 = { PG_MAJOR: "17", PGDATA: target };
const version18 = { PG_MAJOR: "18", PGDATA: "/var/lib/postgresql/18/docker" };

for (const [situation, files, environment, refusal] of [
  ["an empty volume", {}, version18, undefined],
  ["the same version", { PG_VERSION: "17\n" }, version17, undefined],
  ["an image that names no version", { PG_VERSION: "16\n" }, {}, undefined],
  ["another version", { PG_VERSION: "16\n" }, version17, /has PostgreSQL 17, .* of version 16/],
  ["another version and path", { PG_VERSION: "17\n" }, version18, /PostgreSQL 18, .* version 17/],
  ["files in another directory", { pg: { PG_VERSION: "17\n" } }, version17, /empty .*\/data\/pg\./],
] as const) {
  t.test(`checkPostgresData ${refusal ? "refuses" : "accepts"} ${situation}`, async (t) => {
    const mounts = [{ kind: "bind", source: t.testdir(files), target, readOnly: false } as const];
    const data = { image: "postgres:latest", target };
    const request = { template: template({ image: data.image, mounts }) } as ContainerRequest;
    const start = { spec: serviceSpec(), request, environment, data };
    const checked = checkPostgresData(
      { find: async () => undefined },
      start,
      new AbortController(),
    );
    await (refusal ? t.rejects(checked, refusal) : t.resolves(checked));
  });
}
