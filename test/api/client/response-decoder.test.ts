import { Readable } from "node:stream";
import t from "tap";
import { z } from "zod";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { allowUnknownFields } from "../../../src/api/client/response-decoder.ts";
import { loadContract, routeNames } from "../../../src/api/contract/io/route-index.ts";
import { serviceView } from "../../cli/views.ts";
import { web } from "../../compose/parse.ts";

const { signal } = new AbortController();

function clientReceiving(document: unknown) {
  const send = async () => ({ status: 200, lines: Readable.from([JSON.stringify(document)]) });
  return createApiClient({ send });
}

/** The paths of the objects that reject an unknown field, as zod's own traversal finds them. */
function listClosedObjects(schema: z.ZodType): readonly string[] {
  const closed: string[] = [];
  z.toJSONSchema(schema, {
    io: "input",
    unrepresentable: "any",
    override: ({ zodSchema: { _zod }, path }) => {
      const { def } = _zod;
      const isStrict = def.type === "object" && def.catchall?._zod.def.type === "never";
      const hasFixedKeys = def.type === "record" && def.keyType._zod.values && def.mode !== "loose";
      if (isStrict || hasFixedKeys) closed.push(path.join("."));
    },
  });
  return closed;
}

t.test("no object in the response of any route rejects an unknown field", async (t) => {
  const { response: services } = await loadContract("listServices");
  t.ok(listClosedObjects(services).length > 10, "the contract itself has strict objects");
  for (const name of routeNames) {
    const { response } = await loadContract(name);
    t.strictSame(listClosedObjects(allowUnknownFields(response)), [], name);
  }
});

t.test("a spec keeps a newer daemon's fields, in a response and in a stream", async (t) => {
  const known = web("x-ingress: [{host: a.test, port: 80}]");
  const added = { added: 1 };
  const spec = {
    ...known,
    ...added,
    template: { ...known.template, ...added },
    ingress: known.ingress.map((rule) => ({ ...rule, ...added })),
  };
  const view = serviceView({ spec: known });
  const client = clientReceiving([{ ...view, ...added, spec }]);
  const expected = [{ ...view, spec }];
  t.strictSame(await client.call("listServices", { signal }), expected);
  t.strictSame(await Array.fromAsync(client.stream("watchServices", { signal })), [expected]);

  const { body } = await loadContract("applyServices");
  t.ok(body?.safeParse({ services: [known], dryRun: true }).success);
  t.notOk(body?.safeParse({ services: [spec], dryRun: true }).success, "a request stays strict");
});

t.test("a copied schema keeps its defaults, checks and transforms", async (t) => {
  const schema = allowUnknownFields(
    z
      .strictObject({
        count: z.int().min(1).default(1),
        name: z.string().transform((text) => text.trim()),
        flags: z.partialRecord(z.enum(["a"]), z.boolean()),
      })
      .refine(({ count }) => count < 9),
  );
  const value = { name: " web ", flags: { a: true, b: 1 } };
  t.strictSame(schema.parse(value), { ...value, count: 1, name: "web" });
  for (const count of [0, 1.5, 9]) t.notOk(schema.safeParse({ ...value, count }).success);
});

t.test("an invalid response is reported in one line, with its place", async (t) => {
  const client = clientReceiving([{ ...serviceView(), name: 1, running: "2" }]);
  await t.rejects(client.call("listServices", { signal }), {
    code: "internal",
    message: /^Cannot read the daemon's response to listServices at \[0\]\.name \(.*\)\. Use .*\.$/,
  });
});
