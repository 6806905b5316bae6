import t from "tap";
import { ChunkedScanner } from "../../../src/proxy/http/chunked.ts";

/** Feeds a body in reads of `size` bytes, and returns what is forwarded. */
function scan(text: string, size: number): { forwarded: string; rest: string } | "broken" {
  const scanner = new ChunkedScanner();
  let forwarded = "";
  for (let start = 0; start < text.length; start += size) {
    const chunk = Buffer.from(text.slice(start, start + size), "latin1");
    const forward = scanner.scan(chunk, 0, chunk.length);
    if (forward < 0) return "broken";
    forwarded += chunk.toString("latin1", 0, forward);
    if (scanner.isDone) return { forwarded, rest: text.slice(start + scanner.consumed) };
  }
  return { forwarded, rest: "unfinished" };
}

const good: readonly (readonly [name: string, text: string, forwarded: string])[] = [
  ["an empty body", "0\r\n\r\n", "0\r\n"],
  [
    "two chunks",
    "5\r\nhello\r\nA\r\n0123456789\r\n0\r\n\r\n",
    "5\r\nhello\r\nA\r\n0123456789\r\n0\r\n",
  ],
  ["an extension", "1;a=b\r\nx\r\n0;c\r\n\r\n", "1;a=b\r\nx\r\n0;c\r\n"],
  ["trailers, which are held back", "1\r\nx\r\n0\r\nA: b\r\nC: d\r\n\r\n", "1\r\nx\r\n0\r\n"],
  ["leading zeros", "0001\r\nx\r\n000\r\n\r\n", "0001\r\nx\r\n000\r\n"],
];

t.test("the scanner forwards a chunked body unchanged for any read size", async (t) => {
  for (const [name, text, forwarded] of good) {
    for (const size of [1, 2, 3, 7, 1000]) {
      t.strictSame(
        scan(`${text}NEXT`, size),
        { forwarded, rest: "NEXT" },
        `${name}, in reads of ${size}`,
      );
    }
  }
});

const broken: readonly (readonly [name: string, text: string])[] = [
  ["a size with a sign", "+1\r\nx\r\n0\r\n\r\n"],
  ["a size with 0x", "0x1\r\nx\r\n0\r\n\r\n"],
  ["a space before the size", " 1\r\nx\r\n0\r\n\r\n"],
  ["a space after the size", "1 \r\nx\r\n0\r\n\r\n"],
  ["an empty size", "\r\nx\r\n0\r\n\r\n"],
  ["a size that overflows", "fffffffffffffffff\r\nx"],
  ["a bare LF after the size", "1\nx\r\n0\r\n\r\n"],
  ["a bare LF in an extension", "1;a\nx\r\n0\r\n\r\n"],
  ["a control byte in an extension", "1;\0\r\nx\r\n0\r\n\r\n"],
  ["an oversized extension", `1;${"a".repeat(300)}\r\nx\r\n0\r\n\r\n`],
  ["data that is longer than its size", "1\r\nxy\r\n0\r\n\r\n"],
  ["a bare LF after the data", "1\r\nx\n0\r\n\r\n"],
  ["a bare LF in the trailers", "0\r\nA: b\n\r\n"],
  ["a folded trailer", "0\r\nA: b\r\n c\r\n\r\n"],
  ["oversized trailers", `0\r\n${"A: bbbbbbbb\r\n".repeat(1000)}\r\n`],
];

t.test("the scanner rejects invalid framing", async (t) => {
  for (const [name, text] of broken) {
    for (const size of [1, 5, 100_000])
      t.equal(scan(text, size), "broken", `${name}, in reads of ${size}`);
  }
});

t.test("the scanner enforces the limits of sizes, extensions and trailers exactly", async (t) => {
  for (const [name, limit, createBody] of [
    ["each size", 12, (n: number) => `${"1".padStart(n, "0")}\r\nx\r\n${"0".repeat(n)}\r\n\r\n`],
    ["each extension", 256, (n: number) => `1;${"e".repeat(n)}\r\nx\r\n0;${"e".repeat(n)}\r\n\r\n`],
    ["all trailers", 8_192, (n: number) => `0\r\nA:b\r\nC:${"d".repeat(n - 5)}\r\n\r\n`],
  ] as const) {
    t.hasStrict(scan(`${createBody(limit)}NEXT`, 100), { rest: "NEXT" }, name);
    t.equal(scan(createBody(limit + 1), 100), "broken", name);
  }
});

t.test("chunk sizes are case-insensitive hexadecimal", async (t) => {
  for (const size of ["9", "a", "f", "A", "F", "10", "1fE"]) {
    const forwarded = `${size}\r\n${"x".repeat(Number.parseInt(size, 16))}\r\n0\r\n`;
    t.strictSame(scan(`${forwarded}\r\n`, 100), { forwarded, rest: "" }, size);
  }
  for (const neighbour of "/:@G`g;\r") t.equal(scan(neighbour, 1), "broken");
});

t.test("the scanner rejects any other byte in place of CR or LF", async (t) => {
  const body = "1\r\nx\r\n0;e\r\nA: b\r\n\r\n";
  for (const { index } of body.matchAll(/[\r\n]/g)) {
    t.equal(scan(`${body.slice(0, index)}\0`, 100), "broken", `at ${index}`);
  }
});

t.test("the scanner reads only the given range of a buffer", async (t) => {
  const bytes = Buffer.from("HEAD5\r\nhello\r\n0\r\n\r\nNEXT");
  const scanner = new ChunkedScanner();
  t.strictSame([scanner.scan(bytes, 4, 9), scanner.consumed, scanner.isDone], [9, 9, false]);
  t.strictSame([scanner.scan(bytes, 9, 23), scanner.consumed, scanner.isDone], [17, 19, true]);
});
