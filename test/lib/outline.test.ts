import t from "tap";
import { z } from "zod";
import { ShapeTable } from "../../scripts/freeze/shape-table.ts";
import { formatPart, Outline } from "../../src/lib/outline.ts";

const schema = z.object({
  name: z.string().max(3),
  count: z.int().positive().optional(),
  note: z.string().nullable().optional(),
  mounts: z.array(z.object({ kind: z.enum(["bind", "volume"]) })).optional(),
  limits: z.record(z.string(), z.object({ soft: z.number() })).optional(),
  test: z
    .discriminatedUnion("kind", [
      z.object({ kind: z.literal("tcp"), port: z.int() }),
      z.object({ kind: z.literal("http"), path: z.string() }),
    ])
    .optional(),
  content: z.union([z.string(), z.object({ digest: z.string() })]).optional(),
  extensions: z.json().optional(),
});
const table = new ShapeTable();
const outline = new Outline(table.shapes, table.add(schema));
const name = "web";

t.test("a value that the schema keeps whole has no unknown part", async (t) => {
  const value = {
    name,
    count: undefined,
    note: null,
    mounts: [{ kind: "bind" }],
    limits: { files: { soft: 1 } },
    test: { kind: "http", path: "/" },
    content: { digest: "a" },
    extensions: { any: [{ depth: null }] },
  };
  t.strictSame(outline.compare(value), { known: value, unknown: [] });
});

const cases: readonly { change: string; added: object; part: string; kept?: object }[] = [
  { change: "a field", added: { user: "a" }, part: "user" },
  { change: "a field named like a method", added: { constructor: "a" }, part: "constructor" },
  { change: "a lower bound", added: { count: 0 }, part: "count" },
  { change: "a type", added: { count: "all" }, part: "count" },
  { change: "an option of a union", added: { test: { kind: "grpc" } }, part: "test.kind=grpc" },
  { change: "a field that became optional", added: { test: { kind: "tcp" } }, part: "test.port" },
  {
    change: "an enum value",
    added: { mounts: [{ kind: "image" }, { kind: "bind" }] },
    part: "mounts.kind=image",
    kept: { mounts: [{ kind: "bind" }] },
  },
  {
    change: "a field of a record's entry",
    added: { limits: { files: { soft: 1, hard: 2 } } },
    part: "limits.files.hard",
    kept: { limits: { files: { soft: 1 } } },
  },
  {
    change: "a field of another option",
    added: { test: { kind: "tcp", port: 1, path: "/" } },
    part: "test.path",
    kept: { test: { kind: "tcp", port: 1 } },
  },
  {
    change: "a field in a union without a tag",
    added: { content: { digest: "a", size: 1 } },
    part: "content.size",
    kept: { content: { digest: "a" } },
  },
];

t.test("each kind of schema change is found, and what remains is valid", async (t) => {
  for (const { change, added, part, kept } of cases) {
    const { known, unknown } = outline.compare<object>({ name, ...added });
    t.strictSame(unknown.map(formatPart), [part], change);
    t.strictSame(schema.parse(known), { name, ...kept }, change);
  }
});

t.test("nothing remains of a value whose required field is unknown", async (t) => {
  t.strictSame(outline.compare({ name: "longer" }), {
    known: undefined,
    unknown: [{ path: ["name"] }],
  });
});
