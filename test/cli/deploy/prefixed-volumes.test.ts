import t from "tap";
import { warnOfPrefixedVolumes } from "../../../src/cli/deploy/prefixed-volumes.ts";
import { parseValid } from "../../compose/parse.ts";
import { quietSession } from "../views.ts";

/** Returns the warning for `-v shop_db:/n` in a namespace. */
async function warningIn(
  name: string,
  command: "run" | "once",
  { existing = ["shop_db"], external = false } = {},
) {
  const mounts = ["shop_db:/n"];
  const { services } = parseValid(
    `{name: ${name}, services: {a: {image: x, volumes: ["${mounts}"]}}, volumes: {shop_db: {external: ${external}}}}`,
  );
  const volumes = existing.map((name) => ({ name, labels: { "skein.namespace": "shop" } }));
  const notes: string[] = [];
  const session = quietSession({ call: async () => ({ volumes }) } as never, {
    note: (text) => notes.push(text),
  });
  for (const spec of services) await warnOfPrefixedVolumes(session, spec, { command, mounts });
  return notes.join("");
}

t.test("-v with a volume's full name suggests the flags that mount it", async (t) => {
  t.match(await warningIn("default", "run"), /volume default_shop_db.*pass -n shop -v db:PATH/);
  t.match(await warningIn("shop", "once"), /volume shop_shop_db.*pass -v db:PATH/);
  t.match(await warningIn("blog", "once"), "external: true");
});

t.test("there is no warning unless a new volume hides an existing one", async (t) => {
  t.equal(await warningIn("shop", "run", { existing: [] }), "");
  t.equal(await warningIn("shop", "run", { existing: ["shop_db", "shop_shop_db"] }), "");
  t.equal(await warningIn("shop", "once", { external: true }), "");
});
