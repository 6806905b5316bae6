import { readdirSync, readFileSync } from "node:fs";
import t from "tap";
import { describeServices, findPolicyDenial } from "../../src/proxy/discovery/index.ts";
import { applyAll, clusterOf } from "../builders.ts";
import { parseValid } from "../compose/parse.ts";

const root = new URL("../../", import.meta.url);
const read = (path: string) => readFileSync(new URL(path, root), "utf8");
const pages = readdirSync(new URL("docs/how-to", root)).map((name) => read(`docs/how-to/${name}`));

for (const name of readdirSync(new URL("examples", root)).filter((each) =>
  each.endsWith(".yaml"),
)) {
  t.test(`a guide shows examples/${name} verbatim, and it parses without notices`, async (t) => {
    const text = read(`examples/${name}`);
    const page = pages.find((each) => each.includes(`(../../examples/${name})`));
    t.ok(page?.includes(`\`\`\`yaml\n${text}\`\`\``));
    t.strictSame(parseValid(text).notices, []);
  });
}

t.test("the network policy example allows the connections that its guide lists", async (t) => {
  const { services: specs } = parseValid(read("examples/network-policy.yaml"));
  const state = applyAll([{ kind: "put_services", specs, nowMs: 0 }], clusterOf("n1"));
  const page = read("docs/how-to/connect-services.md");
  const rows = [...page.matchAll(/^\| `(\w+)` \| `(\w+)` \| (yes|no) /gm)];
  t.equal(rows.length, 5);
  for (const [row, caller, callee, expected] of rows) {
    const [from, to] = [caller, callee].map((name) =>
      describeServices(state).find(({ key }) => key === `bank/${name}`),
    );
    t.equal(from && to && findPolicyDenial(from, to) === undefined, expected === "yes", row);
  }
});
