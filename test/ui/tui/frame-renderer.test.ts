import t from "tap";
import { FrameRenderer } from "../../../src/ui/tui/frame-renderer.ts";
import { sparkline } from "../../../src/ui/tui/glyphs.ts";
import { detectCapabilities } from "../../../src/ui/tui/io/tty.ts";
import { KeyReader } from "../../../src/ui/tui/key-reader.ts";
import { lineText, lineWidth, span, truncateLine } from "../../../src/ui/tui/line.ts";

const size = { columns: 20, rows: 2 };
const fullCapabilities = { hasColour: true, hasUnicode: true };
const update = (text: string) => `\x1b[?2026h${text}\x1b[?2026l`;

t.test("only changed cells are written, as one synchronized update", async (t) => {
  const renderer = new FrameRenderer(fullCapabilities);
  const frame = (age: string) => [[span("web")], [span("db running for "), span(age, "broken")]];
  t.equal(
    renderer.update(frame("19s"), size),
    update("\x1b[0m\x1b[2J\x1b[1;1Hweb\x1b[2;1Hdb running for \x1b[0;31m19s"),
  );
  t.equal(renderer.update(frame("19s"), size), "");
  t.equal(renderer.update(frame("20s"), size), update("\x1b[2;16H20"));
  t.equal(renderer.update(frame("2m"), size), update("\x1b[2;17Hm\x1b[0m\x1b[K"));
  t.match(
    renderer.update(frame("2m"), { columns: 30, rows: 2 }),
    "\x1b[2J",
    "a resize redraws everything",
  );
});

t.test("a wide character takes two columns, and is never cut in half", async (t) => {
  const line = [span("注文 ✅ e\u0301")];
  t.equal(lineWidth(line), 9);
  t.strictSame(
    [2, 4, 5].map((width) => lineText(truncateLine(line, width))),
    ["…", "注…", "注文…"],
  );
  const written = new FrameRenderer(fullCapabilities).update([[span("a注b文")]], {
    columns: 5,
    rows: 1,
  });
  t.equal(written, update("\x1b[0m\x1b[2J\x1b[1;1Ha注\x1b[1;4Hb"));
});

t.test("control characters are escaped", async (t) => {
  const { text } = span("a\x1b[2J\x07\x9b\u202e\r\n\tb");
  t.equal(text, "a\\u001b[2J\\u0007\\u009b\\u202e\\u000d   b");
});

t.test("without colour and UTF-8, glyphs fall back to ASCII", async (t) => {
  const capabilities = detectCapabilities({ NO_COLOR: "1", LANG: "en_US.UTF-8", LC_ALL: "C" });
  const written = new FrameRenderer(capabilities).update(
    [[span("✗◌ é注…", "broken", "bold")]],
    size,
  );
  t.equal(written, update("\x1b[0m\x1b[2J\x1b[1;1H\x1b[0;1mX? ???\x1b[1;7H~"));
  t.strictSame(detectCapabilities({ NO_COLOR: "", LANG: "de_DE.utf8" }), fullCapabilities);
});

t.test("a sparkline has gaps for null, and the lowest bar only for 0", async (t) => {
  t.equal(sparkline([0, 1, null, 50, 100]), "▁▂ ▅█");
  t.equal(sparkline([0, 0]), "▁▁");
});

t.test("keys decode the same however the input is split", async (t) => {
  const sent = "j\x1b[B\x1bOA\x1b[6~\x04\r注😀\x1b[<0;10;5M\x1b[200~x\ry\x1b[201~\x1b[0n\x1bq";
  const expected = "j down up pagedown ctrl-d enter 注 😀 paste:x\ry ack esc q";
  const chars = [...sent];
  for (const length of [1, 2, 3, 7, chars.length]) {
    const reader = new KeyReader();
    const inputs = chars.flatMap((_, at) =>
      at % length === 0 ? reader.read(chars.slice(at, at + length).join("")) : [],
    );
    const names = inputs.map((input) =>
      input.kind === "key" ? input.key : input.kind + ("text" in input ? `:${input.text}` : ""),
    );
    t.equal(names.join(" "), expected, `${length} at a time`);
  }
});

t.test("a lone ESC is the escape key", async (t) => {
  const reader = new KeyReader();
  t.strictSame([reader.read("\x1b"), reader.isUndecided], [[], true]);
  t.strictSame(reader.decide(), [{ kind: "key", key: "esc" }]);
});
