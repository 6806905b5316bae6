import t from "tap";
import {
  parseRequestHead,
  parseResponseHead,
  sliceForwardedFields,
} from "../../../src/proxy/http/http-head.ts";

/** Parses these lines, and returns the head with the lines that are forwarded. */
function read(side: "request" | "response", lines: readonly string[]) {
  const first = side === "request" ? "GET / HTTP/1.0" : "HTTP/1.1 200 OK";
  const bytes = Buffer.from([first, ...lines, "", "body"].join("\r\n"));
  const head = (side === "request" ? parseRequestHead : parseResponseHead)(bytes, 0, bytes.length);
  if (!("end" in head)) throw new Error(`The head is ${head.kind}.`);
  return { ...head, kept: sliceForwardedFields(head).split("\r\n").slice(0, -1) };
}

t.test("framing headers are parsed without surrounding whitespace", async (t) => {
  for (const [line, contentLength, isChunked] of [
    ["Content-Length:0", 0, false],
    ["content-length: \t 1090\t \t", 1_090, false],
    ["CONTENT-LENGTH: 999999999999999", 999_999_999_999_999, false],
    ["Transfer-Encoding:\tCHUNKED ", -1, true],
    ["Content_Length: 5", -1, false],
  ] as const) {
    const head = read("response", [line]);
    t.strictSame(
      [head.contentLength, head.isChunked, head.kept],
      [contentLength, isChunked, [line]],
      line,
    );
  }
});

t.test("Connection options are parsed alone and in a list", async (t) => {
  for (const [value, asksClose, asksKeepAlive, upgrade] of [
    ["Close", true, false, undefined],
    ["Keep-Alive", false, true, undefined],
    ["Upgrade", false, false, "websocket"],
    ["Keep-Alive , upgrade", false, true, "websocket"],
    [",CLOSE,,", true, false, undefined],
    ["closed", false, false, undefined],
    ["", false, false, undefined],
  ] as const) {
    const head = read("request", [`Connection: ${value}`, "Upgrade: websocket"]);
    t.strictSame(
      [head.asksClose, head.asksKeepAlive, head.upgrade, head.kept],
      [asksClose, asksKeepAlive, upgrade, []],
      value,
    );
  }
});

t.test("duplicate Upgrade fields select no protocol", async (t) => {
  t.equal(read("request", ["Connection: upgrade", "Upgrade: a", "Upgrade: b"]).upgrade, "");
});

t.test("hop-by-hop fields are stripped in both directions", async (t) => {
  const lines = ["TE: a", "A: 1", "Upgrade: b", "Proxy-Connection: c", "B: 2", "Keep-Alive: d"];
  t.strictSame(read("request", lines).kept, ["A: 1", "B: 2"]);
  t.strictSame(read("response", lines).kept, ["A: 1", "B: 2"]);
});

t.test("adjacent stripped fields are merged into one range", async (t) => {
  t.strictSame(read("request", ["TE: a", "TE: b", "A: 12", "TE: c"]).dropped, [16, 30, 37, 44]);
});

t.test("a field that Connection lists is stripped wherever it appears", async (t) => {
  const lines = ["HOP: 1", "A: 2", "Connection: Hop", "Hops: 3", "TE: 4", "B: 5", "hop: 6"];
  t.strictSame(read("request", lines).kept, ["A: 2", "Hops: 3", "B: 5"]);
});

t.test(
  "spoofable and look-alike fields are stripped from requests, but not from responses",
  async (t) => {
    const lines = [
      "X-Real-IP: a",
      "X_Forwarded_For: b",
      "X-Original-Forwarded-For: c",
      "Proxy: d",
      "Transfer_Encoding: e",
    ];
    t.strictSame(read("request", lines).kept, []);
    t.strictSame(read("response", lines).kept, lines);
  },
);

t.test("unknown fields are forwarded unchanged", async (t) => {
  const lines = ["X-Real-ID:  a ", `${"Long".repeat(20)}: b`, "Empty: \t"];
  t.strictSame(read("request", lines).kept, lines);
  const requestOnly = ["Host: a/b", "Host:", "Expect: wonders"];
  t.strictSame(read("response", requestOnly).kept, requestOnly);
});
