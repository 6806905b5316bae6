import t from "tap";
import {
  asciiBytes,
  equalsFolded,
  equalsIgnoringCase,
  isFieldText,
  isHostText,
  isTargetText,
  isToken,
} from "../../../src/proxy/http/byte-classes.ts";

const characters = Array.from({ length: 256 }, (_, byte) => String.fromCharCode(byte));

t.test("each table allows exactly the bytes of its grammar", async (t) => {
  for (const [name, table, grammar] of [
    ["tokens", isToken, /[\w!#$%&'*+.^`|~-]/],
    ["hosts", isHostText, /[\w.~!$&'()*+,;=:[\]%-]/],
    ["values", isFieldText, /[\t -~\x80-\xff]/],
    ["targets", isTargetText, /[!"$-~]/],
  ] as const) {
    t.equal(table.join(""), characters.map((byte) => Number(grammar.test(byte))).join(""), name);
  }
});

t.test("equalsIgnoringCase ignores case, and equalsFolded also separators", async (t) => {
  const name = asciiBytes("x-ip6");
  for (const [text, isSame, isSameFolded] of [
    ["x-ip6", true, true],
    ["X-IP6", true, true],
    ["X_Ip6", false, true],
    ["x.ip6", false, true],
    ["x0ip6", false, false],
    ["y-ip6", false, false],
    ["x-ip4", false, false],
  ] as const) {
    const bytes = asciiBytes(`\r\n${text}:`);
    t.strictSame(
      [equalsIgnoringCase(bytes, 2, name), equalsFolded(bytes, 2, name)],
      [isSame, isSameFolded],
      text,
    );
  }
});
