import t from "tap";
import { type Command, findPortHolders } from "../../../src/model/state/index.ts";
import { serviceSpec } from "../../builders.ts";
import { web } from "../../compose/parse.ts";
import { describeOutcome, stateAfter } from "./states.ts";

function up(services: Readonly<Record<string, string>>): Command {
  const specs = Object.entries(services).map(([name, port]) =>
    serviceSpec({ name, ports: web(`ports: ["${port}"]`).ports }),
  );
  return { kind: "put_services", specs, nowMs: 1 };
}

function portsAfter(...commands: readonly Command[]) {
  const { services } = stateAfter(...commands);
  return Object.fromEntries(
    services.values().map(({ spec }) => [spec.name, spec.ports[0]?.published]),
  );
}

const any = "81-83:80";

t.test(
  "a port range gets the lowest free port, and keeps it when a lower one becomes free",
  async (t) => {
    const first = up({ a: any, b: "81:80" });
    t.strictSame(portsAfter(first), { a: 82, b: 81 });
    t.strictSame(portsAfter(first, up({ a: any, b: "90:80" })), { a: 82, b: 90 });
    t.strictSame(portsAfter(first, up({ c: any, a: any })), { a: 82, b: 81, c: 83 });
    t.strictSame(portsAfter(first, up({ a: "85-86:80" })), { a: 85, b: 81 });
    t.strictSame(stateAfter(first, first).services, stateAfter(first).services);
    t.match(
      describeOutcome(stateAfter(first), up({ c: any, d: any })),
      "shop/d has no free port for 81-83",
    );
    t.match(describeOutcome(stateAfter(first), up({ c: "82:80" })), "service shop/a has it");
  },
);

t.test(
  "two services may share a port on different addresses, but not with a wildcard",
  async (t) => {
    const state = stateAfter(up({ a: "127.0.0.1:81:80" }));
    t.equal(describeOutcome(state, up({ b: "10.0.0.1:81:80" })), "accepted");
    for (const port of ["81:80", "127.0.0.1:81:80", "23-2000:23-2000"]) {
      t.match(describeOutcome(state, up({ b: port })), "service shop/a has it");
    }
  },
);

t.test("host ports conflict on the same address or with a wildcard", async (t) => {
  const held = new Map(
    Object.entries({ "[::1]:81/tcp": "a", "10.0.0.1:81/tcp": "b", "1/tcp": "c" }),
  );
  t.strictSame(findPortHolders(held, "81/tcp"), ["a", "b"]);
  t.strictSame(findPortHolders(held, "[::1]:1/tcp"), ["c"]);
  t.strictSame(findPortHolders(held, "10.0.0.2:81/tcp"), []);
});
