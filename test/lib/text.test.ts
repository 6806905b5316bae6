import t from "tap";
import { decodeText } from "../../src/lib/text.ts";

t.test("decodeText drops a leading byte order mark, and changes nothing else", async (t) => {
  const text = "Größe \ufffd\ufeff\r\n";
  t.equal(decodeText(Buffer.from(text), "a"), text);
  t.equal(decodeText(Buffer.from(`\ufeff${text}`), "a"), text);
  t.equal(decodeText(Buffer.from(`\ufeff${text}`), "a", { isVerbatim: true }), `\ufeff${text}`);
});

t.test("decodeText refuses other encodings with the name, cause and remedy", async (t) => {
  const message = "a.env is not UTF-8 text. Save it as UTF-8.";
  for (const bytes of [
    Buffer.from("Größe", "latin1"),
    Buffer.from("\ufeffA=1", "utf16le"),
    Buffer.from("ö").subarray(0, 1),
  ])
    t.throws(() => decodeText(bytes, "a.env"), { code: "usage", message });
  const toError = (text: string) => new RangeError(text);
  t.throws(() => decodeText(Buffer.of(0xff), "a.env", { toError }), new RangeError(message));
});
