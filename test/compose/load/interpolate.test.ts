// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the syntax under test looks like that of templates.
import t from "tap";
import { interpolate } from "../../../src/compose/load/interpolate.ts";
import { matchWhole } from "../../match-whole.ts";

const environment = { SET: "set", EMPTY: "", OTHER: "other" };

const replaced: readonly (readonly [text: string, expected: string])[] = [
  ["plain", "plain"],
  ["$SET and ${SET}", "set and set"],
  ["${SET}text $SET-text", "settext set-text"],
  ["$$SET $${SET}", "$SET ${SET}"],
  ["${SET:-x} ${SET-x}", "set set"],
  ["${EMPTY:-x} ${EMPTY-x}", "x "],
  ["${NONE:-x} ${NONE-x} ${NONE:-}", "x x "],
  ["${SET:?m} ${SET?m} ${EMPTY?m}", "set set "],
  ["${SET:+x} ${SET+x}", "x x"],
  ["${EMPTY:+x} ${EMPTY+x}", " x"],
  ["${NONE:+x} ${NONE+x}", " "],
  ["${NONE:-${OTHER}}", "other"],
  ["${NONE:-${EMPTY:-${SET}-}}!", "set-!"],
  ["${NONE:-a $OTHER $$ b}", "a other $ b"],
  ["${SET:-${NONE:?not reached}}", "set"],
  ["${NONE:+${NONE:?not reached}}", ""],
  ["{not} a }variable{", "{not} a }variable{"],
  ['${NONE:-{"a": 1}, end}', '{"a": 1}, end'],
  ['${SET:-{"a": {"b": 1}}}', "set"],
  ["${SET:+{{${OTHER}}}}!", "{{other}}!"],
  ["${NONE-$${x}}", "${x}"],
];

t.test("interpolate", async (t) => {
  for (const [text, expected] of replaced) {
    t.test(`reads ${text} as ${expected}`, async (t) => {
      t.strictSame(interpolate(text, environment), { kind: "text", text: expected, missing: [] });
    });
  }

  t.test("reports missing variables with the index of their dollar sign", async (t) => {
    t.strictSame(interpolate("$$ $SET $NONE ${GONE}", environment), {
      kind: "text",
      text: "$ set  ",
      missing: [
        { name: "NONE", dollar: 3 },
        { name: "GONE", dollar: 4 },
      ],
    });
  });

  t.test("does not report variables in an unused default", async (t) => {
    matchWhole(t, interpolate("${SET:-$NONE}", environment), { kind: "text", missing: [] });
  });

  t.test("does not treat inherited object properties as variables", async (t) => {
    t.match(interpolate("${constructor:-none}", environment), { text: "none" });
  });

  t.test("keeps a dollar sign that starts no variable", async (t) => {
    t.match(interpolate("awk '{print $2}' 5$ $SET $", environment), {
      text: "awk '{print $2}' 5$ set $",
    });
  });

  const failing: readonly (readonly [text: string, message: string, dollar: number])[] = [
    ["${}", "`${` is not followed by the name of a variable", 0],
    ["${SET", "`${` is not closed with `}`", 0],
    ["${SET:x}", "the name after `${` is followed by `:`", 0],
    ["$SET ${SET^^}", "the name after `${` is followed by `^`", 1],
    ["${SET:-${OTHER}", "`${` is not closed with `}`", 0],
    ["${SET:-{}", "`${` is not closed with `}`", 0],
    ["${NONE:?}", "the variable `NONE` must have a value", 0],
    ["${EMPTY:?why}", 'the variable `EMPTY` must have a value: "why"', 0],
    ["${NONE?${SET} why}", 'the variable `NONE` must have a value: "set why"', 0],
  ];
  for (const [text, message, dollar] of failing) {
    t.test(`refuses ${text}`, async (t) => {
      t.match(interpolate(text, environment), { kind: "failed", message, dollar });
    });
  }

  t.test("rejects deeply nested defaults", async (t) => {
    const text = `${"${A:-".repeat(1_000)}${"}".repeat(1_000)}`;
    t.match(interpolate(text, environment), { message: "variables are nested more than 20 deep" });
  });
});
