import t from "tap";
import { readObjects } from "../../../../src/features/kubernetes/client/manifests.ts";
import { nameOf } from "../../../../src/features/kubernetes/object.ts";

/** Five lines. */
const config = (name: string) =>
  `apiVersion: v1\nkind: ConfigMap\nmetadata: {name: ${name}}\ndata:\n  key: value\n`;
const [a, b] = [config("a"), config("b")];
const indent = (text: string) => text.replaceAll(/^(?=.)/gm, "  ");
const item = (text: string) => `-${indent(text).slice(1)}`;
const list = "apiVersion: v1\nkind: List\nitems:\n";
const fields = (name: string) =>
  `"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "${name}"}`;
const jsonList = (items: string) => `{"apiVersion": "v1", "kind": "List", "items": [\n${items}]}`;

function read(text: string) {
  const warnings: string[] = [];
  const objects = readObjects([{ name: "f", text }], (warning) => warnings.push(warning));
  return { objects: objects.map(({ object, place }) => `${nameOf(object)} ${place}`), warnings };
}

t.test("readObjects refuses what would drop an object, with cause and line", async (t) => {
  const cases = {
    "no separator": [a + b, /^f:6: a second object .* line 1\. .*`---`/],
    "in a later document": [`${config("c")}---\n${a}${b}`, /^f:12: a second object .* line 7/],
    "with CRLF": [(a + b).replaceAll("\n", "\r\n"), /^f:6: a second object/],
    "the same name": [a + a, /^f:6: a second object/],
    "only another name": [`${a}metadata: {name: b}`, /^f:6: a second object/],
    "only another kind": [`${a}"kind": Secret`, /^f:6: a second object/],
    "a separator in a comment": [`${a}# ---\n${b}`, /^f:7: a second object/],
    "a separator after a value": [`${a.trimEnd()}---\n${b}`, /^f:6: a second object/],
    "a separator before a key": [`${a}---${b}`, /^f:7: a second object/],
    "a document end": [`${a}...\n${b}`, /^f:7: another document .*`---`/],
    "an object after a List": [list + item(a) + b, /^f:9: a second object/],
    "an item without a dash": [list + item(a) + indent(b), /^f:9: .*`- `/],
    "in a nested List": [list + item(list + item(a) + indent(b)), /^f:12: .*`- `/],
    "two lists of items": [`${list}${item(a)}items:\n${item(b)}`, /^f:9: the key `items`/],
    "one JSON object": [`{${fields("a")},\n${fields("b")}}`, /^f:2: .*braces/],
    "one JSON item": [jsonList(`{${fields("a")},\n${fields("b")}}`), /^f:3: .*braces/],
    "a JSON stream": [`{${fields("a")}}\n{${fields("b")}}`, /^f:2: another document/],
  } as const;
  for (const [name, [text, message]] of Object.entries(cases))
    t.throws(() => read(text), { code: "usage", message }, name);
});

t.test("readObjects names a mistyped separator, also where it joins a value", async (t) => {
  for (const typo of [
    " ---",
    "  ---",
    "    ---",
    "\t---",
    "--",
    "----",
    "—",
    "—-",
    "___",
    "---\u00a0",
  ])
    t.throws(() => read(`${a}${typo}\n${b}`), /^f:6: this line does not separate/, `"${typo}"`);
  t.throws(() => read(indent(`${a}---\n${b}`)), /^f:6: this line does not separate/);
});

t.test("readObjects explains the traces of a web page", async (t) => {
  t.throws(() => read(`\`\`\`yaml\n${a}\`\`\`\n`), /^f:1: a Markdown code fence/);
  t.throws(() => read(a.replace("kind: ", "kind:\u00a0")), /^f:2: .* no-break space/);
  t.throws(() => read(a.replace("  key", "\u00a0 key")), /^f:5: .* no-break space/);
});

t.test("readObjects warns of other ignored values", async (t) => {
  const cases = [
    [`${a}data: {}`, /^f:6: the key `data` .* line 4/],
    [`${a}  "key": other`, /^f:6: the key `key` .* line 5/],
    [`apiVersion: v1\n${a}`, /^f:2: the key `apiVersion`/],
    [`${a}metadata: {name: a, labels: {}}`, /^f:6: the key `metadata`/],
    [`${a}subjects:\n- kind: User\n  kind: Group`, /^f:8: the key `kind`/],
    [`{${fields("a")}, "x": [-1e+3, {"k": "\\"}\\\\",\n"\\u006b": null}]}`, /^f:2: the key `k`/],
    [`${list}${item(a)}immutable: true`, /^f:9: the key `immutable` of a List/],
  ] as const;
  for (const [text, warning] of cases)
    t.matchOnly(read(text), { objects: [/^a /], warnings: [warning] });
});

t.test("readObjects accepts merged keys and manifests inside a value", async (t) => {
  const embedded = `${a}  file: |\n${indent(indent(`${a}---\n${b}${b}`))}`;
  t.strictSame(read(embedded), { objects: ["a f:1"], warnings: [] });
  const merged = list + item(`&base\n${a}`) + item("<<: *base\nmetadata: {name: b}");
  t.strictSame(read(merged), { objects: ["a f:5", "b f:10"], warnings: [] });
});

t.test("readObjects gives each item of a JSON List its own line", async (t) => {
  t.strictSame(read(jsonList(`{${fields("a")}},\n{${fields("b")}}`)).objects, ["a f:2", "b f:3"]);
});
