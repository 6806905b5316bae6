import t from "tap";
import type { ServiceView } from "../../../src/api/contract/index.ts";
import { findOrphans } from "../../../src/client/deploy/orphans.ts";
import { assert } from "../../../src/lib/index.ts";
import { buildOneOffSpec } from "../../../src/model/spec/index.ts";
import { parseValid } from "../../compose/parse.ts";

t.test("a job that has left the file is an orphan, but no hook or job of `run` is", async (t) => {
  const { services } = parseValid(`name: shop
services:
  web:
    image: web:1
    pre_start: [{command: check}]
    depends_on: {migrate: {condition: service_completed_successfully}}
  migrate: {image: web:1}`);
  const web = services.find(({ name }) => name === "web");
  assert(web !== undefined, "the file has web");
  const container = {
    name: "",
    role: "main",
    template: web.template,
    startsAfterHealthy: [],
  } as const;
  const specs = [...services, buildOneOffSpec(web, { name: "web-run-1", container })];
  const deployed = specs.map((spec) => ({ name: spec.name, spec }) as ServiceView);
  const files = [{ name: "compose.yaml", text: "name: shop\nservices: {web: {image: web:2}}" }];
  const orphans = findOrphans(deployed, { files, environment: {} });
  t.strictSame(
    orphans.map(({ name }) => name),
    ["migrate"],
  );
});
