import t from "tap";
import {
  FirstLineWatcher,
  type SniffedProtocol,
  sniffFirstLine,
  sniffProtocol,
} from "../../../src/proxy/http/sniff-protocol.ts";

t.test("sniffProtocol distinguishes HTTP from other protocols", async (t) => {
  const cases: readonly (readonly [string, SniffedProtocol])[] = [
    ["GET / HTTP/1.1\r\n", "http"],
    ["PROPFIND /dav HTTP/1.1\r\n", "http"],
    ["PURGE / HTTP/1.1\r\n", "http"],
    ["purge / HTTP/1.0\r\n", "http"],
    ["PURGE\t/\tHTTP/1.1\r\n", "http"],
    [`${"X".repeat(99)} / HTTP/1.1\r\n`, "http"],
    ["PURGE /a-long-path-that-", "http"],
    ["ACL http://a.example/", "http"],
    ["G", "http"],
    ["POS", "http"],
    ["\r\n\r\nGET / HTTP/1.1", "http"],
    ["\n\nPURGE / HTTP/1.1", "http"],
    ["\r\n", "http"],
    ["GET key", "http"],
    ["MKCOL", "http"],
    ["PURGE \t *", "http"],
    ["ACL HTTPS://a.example/", "http"],
    ["SAY hello /a", "unclear"],
    ["SAY GET ", "unclear"],
    ["\r\nhonk", "unclear"],
    ["SAY hello\nHTTP/1.1", "other"],
    ["PURG", "unclear"],
    ["honk", "unclear"],
    ["PRI * HT", "unclear"],
    ["GETTING STARTED\n", "other"],
    ["PRI * HTTP/2.0\r\n\r\n", "other"],
    ["SSH-2.0-OpenSSH\r\n", "other"],
    ["SET /a 1\r\n", "other"],
    ["*1\r\n$4\r\nPING\r\n", "other"],
    ["\x16\x03\x01\x02", "other"],
    ["\x00\x00\x00\x08", "other"],
    ["", "other"],
  ];
  for (const [text, expected] of cases) {
    t.equal(sniffProtocol(Buffer.from(text, "latin1")), expected, JSON.stringify(text));
  }
});

t.test("FirstLineWatcher detects a request line at any split", async (t) => {
  const line = "PURGE / HTTP/1.1\r\n";
  for (let cut = 1; cut < line.indexOf("/1.1") + 2; cut += 1) {
    const watch = new FirstLineWatcher();
    t.notOk(watch.becomesRequest(Buffer.from(line.slice(0, cut))), `before ${cut}`);
    t.ok(watch.becomesRequest(Buffer.from(line.slice(cut))), `after ${cut}`);
  }
  const bytewise = new FirstLineWatcher();
  const found = [...line].map((byte) => bytewise.becomesRequest(Buffer.from(byte)));
  t.equal(found.indexOf(true), line.indexOf("1.1"), "byte by byte");
  const other = new FirstLineWatcher();
  t.notOk(other.becomesRequest(Buffer.from("SAY ")));
  t.notOk(other.isOver);
  t.notOk(other.becomesRequest(Buffer.from("hello\nHTTP/1.1")), "later lines are ignored");
  t.ok(other.isOver);
});

t.test("FirstLineWatcher ends the line at an LF that starts a chunk", async (t) => {
  const watch = new FirstLineWatcher();
  t.equal(watch.isOver, false);
  t.equal(watch.becomesRequest(Buffer.from("\nGET / HTTP/1.1")), false);
  t.equal(watch.isOver, true);
});

t.test("sniffFirstLine requires the HTTP version", async (t) => {
  const cases = {
    http: ["GET / HTTP/1.1\r\n", "\r\nGET / http/1.0\n", `GET /${"a".repeat(3_000)}`],
    other: ["GET key\r\n", "GET /a\n", "OPTIONS * RTSP/1.0\r\n", "OPTIONS sip:a SIP/2.0\r\n"],
    incomplete: ["G", "GET ", "GET /a HT", "\r\n", "PURGE /a"],
    unclear: ["GET key", "GET /a\0"],
  };
  for (const [expected, lines] of Object.entries(cases)) {
    for (const line of lines)
      t.equal(sniffFirstLine(Buffer.from(line)), expected, JSON.stringify(line.slice(0, 30)));
  }
});
