import t from "tap";
import {
  parseRequestHead,
  parseResponseHead,
  sliceForwardedFields,
} from "../../../src/proxy/http/http-head.ts";

function parse(text: string) {
  const bytes = Buffer.from(text, "latin1");
  return parseRequestHead(bytes, 0, bytes.length);
}

const get = "GET / HTTP/1.1\r\n";
const host = "Host: a.example\r\n";
const longName = "x".repeat(17_000);

/** Request heads to reject, with the expected status. */
const malformed: readonly (readonly [name: string, text: string, status: number])[] = [
  [
    "length and chunked",
    `${get}${host}Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n`,
    400,
  ],
  [
    "chunked and length",
    `${get}${host}Transfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n`,
    400,
  ],
  ["two equal lengths", `${get}${host}Content-Length: 1\r\nContent-Length: 1\r\n\r\n`, 400],
  ["two lengths", `${get}${host}Content-Length: 1\r\nContent-Length: 2\r\n\r\n`, 400],
  ["a list of lengths", `${get}${host}Content-Length: 1, 1\r\n\r\n`, 400],
  ["a length with a plus", `${get}${host}Content-Length: +1\r\n\r\n`, 400],
  ["a length with a minus", `${get}${host}Content-Length: -1\r\n\r\n`, 400],
  ["a hexadecimal length", `${get}${host}Content-Length: 0x10\r\n\r\n`, 400],
  ["a whitespace-only length", `${get}${host}Content-Length: \t\r\n\r\n`, 400],
  ["an empty length", `${get}${host}Content-Length:\r\n\r\n`, 400],
  ["a length with a space inside", `${get}${host}Content-Length: 1 0\r\n\r\n`, 400],
  ["a length that overflows", `${get}${host}Content-Length: 99999999999999999999\r\n\r\n`, 400],
  ["another encoding", `${get}${host}Transfer-Encoding: gzip\r\n\r\n`, 501],
  ["an encoding list", `${get}${host}Transfer-Encoding: gzip, chunked\r\n\r\n`, 501],
  ["chunked, identity", `${get}${host}Transfer-Encoding: chunked, identity\r\n\r\n`, 501],
  [
    "an encoding that only begins as chunked",
    `${get}${host}Transfer-Encoding: chunkedx\r\n\r\n`,
    501,
  ],
  ["an empty encoding", `${get}${host}Transfer-Encoding:\r\n\r\n`, 501],
  ["a quoted encoding", `${get}${host}Transfer-Encoding: "chunked"\r\n\r\n`, 501],
  [
    "chunked twice",
    `${get}${host}Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n`,
    400,
  ],
  ["chunked after a control byte", `${get}${host}Transfer-Encoding: \x0bchunked\r\n\r\n`, 400],
  ["chunked before a control byte", `${get}${host}Transfer-Encoding: chunked\x0c\r\n\r\n`, 400],
  ["chunked in HTTP/1.0", `GET / HTTP/1.0\r\n${host}Transfer-Encoding: chunked\r\n\r\n`, 400],
  ["a space before the colon", `${get}${host}Content-Length : 1\r\n\r\n`, 400],
  ["a tab before the colon", `${get}${host}Content-Length\t: 1\r\n\r\n`, 400],
  ["a folded line", `${get}${host}A: b\r\n c\r\n\r\n`, 400],
  ["a line folded by a tab", `${get}${host}A: b\r\n\tc\r\n\r\n`, 400],
  ["a space before the first field", `${get} ${host}\r\n`, 400],
  ["a bare LF after the request line", `GET / HTTP/1.1\n${host}\r\n`, 400],
  ["a bare LF after a field", `${get}Host: a\nB: c\r\n\r\n`, 400],
  ["a bare LF as the last line", `${get}${host}\n`, 400],
  ["a bare CR in a value", `${get}${host}A: b\rc\r\n\r\n`, 400],
  ["a bare CR as the last line", `${get}${host}\rA: b\r\n\r\n`, 400],
  ["a bare CR in the request line", `GET / HTTP/1.1\r${host}\r\n`, 400],
  ["NUL in a value", `${get}${host}A: b\0c\r\n\r\n`, 400],
  ["NUL in a name", `${get}${host}A\0: b\r\n\r\n`, 400],
  ["a control byte in a value", `${get}${host}A: b\x07\r\n\r\n`, 400],
  ["DEL in a value", `${get}${host}A: b\x7f\r\n\r\n`, 400],
  ["a non-ASCII byte in a name", `${get}${host}\xe4: b\r\n\r\n`, 400],
  ["an empty name", `${get}${host}: b\r\n\r\n`, 400],
  ["a line without a colon", `${get}${host}nonsense\r\n\r\n`, 400],
  ["no Host in HTTP/1.1", `${get}A: b\r\n\r\n`, 400],
  ["Host twice", `${get}${host}${host}\r\n`, 400],
  ["a whitespace-only Host", `${get}Host: \r\n\r\n`, 400],
  ["an empty Host", `${get}Host:\r\n\r\n`, 400],
  ["Host with a slash", `${get}Host: a/b\r\n\r\n`, 400],
  ["Host with an at sign", `${get}Host: a@b\r\n\r\n`, 400],
  ["Host with a space", `${get}Host: a b\r\n\r\n`, 400],
  ["two spaces before the target", `GET  / HTTP/1.1\r\n${host}\r\n`, 400],
  ["two spaces after the target", `GET /  HTTP/1.1\r\n${host}\r\n`, 400],
  ["a tab in the request line", `GET\t/ HTTP/1.1\r\n${host}\r\n`, 400],
  ["a space after the version", `GET / HTTP/1.1 \r\n${host}\r\n`, 400],
  ["a leading space", ` GET / HTTP/1.1\r\n${host}\r\n`, 400],
  ["an empty method", ` / HTTP/1.1\r\n${host}\r\n`, 400],
  ["an empty target in an incomplete line", "GET  ", 400],
  ["a version without its dot", `GET / HTTP/1,1\r\n${host}\r\n`, 505],
  ["two LFs after the request line", `GET / HTTP/1.1\n\n${host}\r\n`, 400],
  ["two CRs after the request line", `GET / HTTP/1.1\r\r${host}\r\n`, 400],
  ["two LFs after a field", `${get}${host}A: b\n\n\r\n`, 400],
  ["a scheme that only ends as http", `GET xhttp://a.example/ HTTP/1.1\r\n${host}\r\n`, 400],
  ["a length of 0, twice", `${get}${host}Content-Length: 0\r\nContent-Length: 0\r\n\r\n`, 400],
  ["0 and chunked", `${get}${host}Content-Length: 0\r\nTransfer-Encoding: chunked\r\n\r\n`, 400],
  ["a length of 16 digits", `${get}${host}Content-Length: ${"1".repeat(16)}\r\n\r\n`, 400],
  ["a bad field in an oversized head", `${get}${host}A : ${longName}`, 400],
  ["HTTP/2.0", `GET / HTTP/2.0\r\n${host}\r\n`, 505],
  ["HTTP/1.2", `GET / HTTP/1.2\r\n${host}\r\n`, 505],
  ["HTTP/11.1", `GET / HTTP/11.1\r\n${host}\r\n`, 505],
  ["a lower-case version", `GET / http/1.1\r\n${host}\r\n`, 400],
  ["HTTP/0.9", "GET /\r\n\r\n", 400],
  ["a control byte in the target", `GET /\x01 HTTP/1.1\r\n${host}\r\n`, 400],
  ["a non-ASCII byte in the target", `GET /\xe4 HTTP/1.1\r\n${host}\r\n`, 400],
  ["a fragment in the target", `GET /a#b HTTP/1.1\r\n${host}\r\n`, 400],
  ["a target without a slash", `GET a HTTP/1.1\r\n${host}\r\n`, 400],
  ["an asterisk with GET", `GET * HTTP/1.1\r\n${host}\r\n`, 400],
  ["an authority that differs from Host", `GET http://b.example/ HTTP/1.1\r\n${host}\r\n`, 400],
  ["an authority with user information", `GET http://u@a.example/ HTTP/1.1\r\n${host}\r\n`, 400],
  ["CONNECT", `CONNECT a.example:443 HTTP/1.1\r\n${host}\r\n`, 405],
  ["a method with a bracket", `GE(T / HTTP/1.1\r\n${host}\r\n`, 400],
  ["an oversized method", `${"G".repeat(30)} / HTTP/1.1\r\n${host}\r\n`, 400],
  ["Connection that names Content-Length", `${get}${host}Connection: Content-Length\r\n\r\n`, 400],
  ["Connection that names Host", `${get}${host}Connection: close, Host\r\n\r\n`, 400],
  ["Connection with a bad token", `${get}${host}Connection: a b\r\n\r\n`, 400],
  ["an unknown expectation", `${get}${host}Expect: wonders\r\n\r\n`, 417],
  ["a head that is too large", `${get}${host}A: ${longName}\r\n\r\n`, 431],
  ["an oversized incomplete head", `${get}${host}A: ${longName}`, 431],
  ["a target that is too long", `GET /${longName}`, 414],
  ["too many fields", `${get}${host}${"A: b\r\n".repeat(101)}\r\n`, 431],
];

t.test("parseRequestHead rejects ambiguous and malformed heads", async (t) => {
  t.ok(malformed.length >= 62);
  for (const [name, text, status] of malformed) {
    t.strictSame(parse(text), { kind: "malformed", status }, name);
  }
});

const good: readonly (readonly [name: string, text: string])[] = [
  ["a bare GET", `${get}${host}\r\n`],
  ["a body with a length", `POST / HTTP/1.1\r\n${host}Content-Length: 5\r\n\r\nhello`],
  ["a chunked body", `POST / HTTP/1.1\r\n${host}Transfer-Encoding: Chunked\r\n\r\n`],
  ["whitespace around a value", `${get}${host}A: \t b \t\r\n\r\n`],
  ["an empty value", `${get}${host}A:\r\n\r\n`],
  ["non-ASCII bytes in a value", `${get}${host}A: \xe4\xff\r\n\r\n`],
  ["an IPv6 host with a port", `${get}Host: [::1]:8080\r\n\r\n`],
  ["HTTP/1.0 without Host", "GET / HTTP/1.0\r\n\r\n"],
  ["OPTIONS with an asterisk", `OPTIONS * HTTP/1.1\r\n${host}\r\n`],
  ["absolute-form that agrees with Host", `GET http://A.example/x?y HTTP/1.1\r\n${host}\r\n`],
  ["an extension method", `PROPFIND / HTTP/1.1\r\n${host}\r\n`],
  [
    "Expect: 100-continue",
    `PUT / HTTP/1.1\r\n${host}Content-Length: 9\r\nExpect: 100-Continue\r\n\r\n`,
  ],
];

t.test("parseRequestHead accepts valid heads, and reports each prefix as incomplete", async (t) => {
  for (const [name, text] of good) {
    t.equal(parse(text).kind, "request", name);
    const end = text.indexOf("\r\n\r\n") + 4;
    for (let cut = 0; cut < end; cut += 1) {
      const bytes = Buffer.from(text, "latin1");
      const { kind } = parseRequestHead(bytes, 0, cut);
      if (kind !== "incomplete") t.fail(`${name}, cut at ${cut}, is ${kind}`);
    }
  }
});

t.test("absolute-form is converted to origin-form", async (t) => {
  const head = parse(`GET http://a.example?x HTTP/1.1\r\n${host}\r\n`);
  t.match(head, { kind: "request", target: "/?x", startLine: "GET /?x HTTP/1.1\r\n" });
});

t.test("hop-by-hop, forwarding and Connection-listed fields are stripped", async (t) => {
  const text =
    `${get}${host}A: 1\r\nConnection: close, X-Hop\r\nX-Hop: 2\r\nKeep-Alive: 3\r\nB: 4\r\n` +
    "X-Forwarded-For: 6.6.6.6\r\nForwarded: for=6.6.6.6\r\nX-Forwarded-Proto: https\r\n" +
    "X-Forwarded-Host: evil\r\nTE: trailers\r\nProxy-Authorization: y\r\n" +
    "Upgrade: websocket\r\nHTTP2-Settings: z\r\nC: 5\r\n\r\n";
  const head = parse(text);
  if (head.kind !== "request") throw new Error("The head was not read.");
  t.equal(sliceForwardedFields(head), `${host}A: 1\r\nB: 4\r\nC: 5\r\n`);
  t.equal(head.asksClose, true);
  t.equal(head.upgrade, undefined, "Upgrade is ignored unless Connection lists it");
});

const badResponses: readonly (readonly [name: string, text: string])[] = [
  [
    "length and chunked",
    "HTTP/1.1 200 OK\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n",
  ],
  ["two lengths", "HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\n"],
  ["another encoding", "HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n"],
  ["another protocol", "SSH-2.0-OpenSSH_9.2\r\n\r\n"],
  ["a status of two digits", "HTTP/1.1 20 OK\r\n\r\n\r\n\r\n"],
  ["a status below 100", "HTTP/1.1 099 OK\r\n\r\n"],
  ["a bare LF", "HTTP/1.1 200 OK\nA: b\r\n\r\n"],
  ["HTTP/1.2", "HTTP/1.2 200 OK\r\n\r\n"],
  ["no space after the version", "HTTP/1.1-200 OK\r\n\r\n"],
  ["a status with the byte before 0", "HTTP/1.1 20/ OK\r\n\r\n"],
  ["a status with the byte after 9", "HTTP/1.1 20: OK\r\n\r\n"],
  ["a status of four digits", "HTTP/1.1 2000\r\n\r\n"],
  ["a bare CR", "HTTP/1.1 200 OK\r \r\n"],
  ["two LFs", "HTTP/1.1 200 OK\n\n\r\n"],
  ["HTTP/2", "HTTP/2.0 200 OK\r\n\r\n"],
];

t.test("parseResponseHead rejects a malformed head with 502", async (t) => {
  for (const [name, text] of badResponses) {
    const bytes = Buffer.from(text, "latin1");
    t.strictSame(
      parseResponseHead(bytes, 0, bytes.length),
      { kind: "malformed", status: 502 },
      name,
    );
  }
});

const earlier = "the message before this one\r\n";

/** Parses a head from the middle of a buffer that has `stale` bytes after the input. */
function parseAtOffset<Head>(
  read: (bytes: Buffer, start: number, end: number) => Head,
  text: string,
  stale = "",
): Head {
  const bytes = Buffer.from(earlier + text + stale, "latin1");
  return read(bytes, earlier.length, earlier.length + text.length);
}

/** Returns the expected result for a head with no fields that the proxy interprets. */
function plainHead(line: string, fields: string) {
  const fieldsStart = earlier.length + line.length;
  return {
    text: `${earlier}${line}${fields}\r\n`,
    isHttp10: line.includes("HTTP/1.0"),
    fieldsStart,
    end: fieldsStart + fields.length + 2,
    contentLength: -1,
    isChunked: false,
    asksClose: false,
    asksKeepAlive: false,
    upgrade: undefined,
    dropped: [],
  };
}

t.test("parseRequestHead reads from the start offset up to the body", async (t) => {
  for (const [line, fields, name, target, startLine] of [
    [get, host, "a.example", "/", get],
    ["GET /a?b HTTP/1.0\r\n", "", "", "/a?b", "GET /a?b HTTP/1.0\r\n"],
    ["GET HTTP://ab/c HTTP/1.0\r\n", "Host: AB\r\n", "AB", "/c", "GET /c HTTP/1.0\r\n"],
  ] as const) {
    t.strictSame(parseAtOffset(parseRequestHead, `${line}${fields}\r\nbody`), {
      kind: "request",
      expectsContinue: false,
      method: "get",
      host: name,
      target,
      startLine,
      ...plainHead(line, fields),
    });
  }
});

t.test(
  "parseResponseHead reads from the start offset, with or without a reason phrase",
  async (t) => {
    for (const [line, status] of [
      ["HTTP/1.1 100 Continue\r\n", 100],
      ["HTTP/1.0 204\r\n", 204],
      ["HTTP/1.1 999 \r\n", 999],
    ] as const) {
      const head = parseAtOffset(parseResponseHead, `${line}A: b\r\n\r\nbody`);
      t.strictSame(head, { kind: "response", status, ...plainHead(line, "A: b\r\n") });
    }
  },
);

t.test("a truncated head is incomplete regardless of stale bytes in the buffer", async (t) => {
  for (const [read, text] of [
    [parseRequestHead, `${get}${host}A: \t b\r\n\r\n`],
    [parseResponseHead, "HTTP/1.1 200 OK\r\nA: b\r\n\r\n"],
    [parseResponseHead, "HTTP/1.1 200\r\n\r\n"],
  ] as const) {
    const kinds = [...text].flatMap((_, cut) =>
      ["", "\r\n\r\n", longName, text.slice(cut)].map(
        (stale) => parseAtOffset<{ kind: string }>(read, text.slice(0, cut), stale).kind,
      ),
    );
    t.strictSame([...new Set(kinds)], ["incomplete"]);
  }
});

t.test("an invalid start line is rejected as soon as it is complete", async (t) => {
  t.strictSame(parseAtOffset(parseRequestHead, "GET / HTTP/2.0\r\n"), {
    kind: "malformed",
    status: 505,
  });
  t.strictSame(parseAtOffset(parseResponseHead, "HTTP/2.0 200\r\n"), {
    kind: "malformed",
    status: 502,
  });
});

t.test("methods are classified by retry safety", async (t) => {
  for (const [method, names] of Object.entries({
    get: ["GET"],
    head: ["HEAD"],
    idempotent: ["PUT", "DELETE", "OPTIONS", "TRACE"],
    other: ["POST", "PATCH", "get"],
  })) {
    for (const name of names) t.hasStrict(parse(`${name} / HTTP/1.0\r\n\r\n`), { method }, name);
  }
});

t.test("the size limits of a request are enforced exactly", async (t) => {
  const open = (n: number) => `${get}${host}A: `.padEnd(n, "b");
  for (const [name, limit, createText, kind, status] of [
    ["method", 20, (n: number) => `${"M".repeat(n)} / HTTP/1.0\r\n\r\n`, "request", 400],
    ["target", 16_384, (n: number) => `GET ${"/".repeat(n)}`, "incomplete", 414],
    ["unfinished head", 16_384, open, "incomplete", 431],
    ["head", 16_384, (n: number) => `${open(n - 4)}\r\n\r\n`, "request", 431],
    ["fields", 100, (n: number) => `${get}${host}${"A:\r\n".repeat(n - 1)}\r\n`, "request", 431],
  ] as const) {
    t.equal(parseAtOffset(parseRequestHead, createText(limit)).kind, kind, name);
    t.strictSame(
      parseAtOffset(parseRequestHead, createText(limit + 1)),
      { kind: "malformed", status },
      name,
    );
  }
  t.equal(parse(`${get}${host}${"A:\r\n".repeat(99)}`).kind, "incomplete", "cut at the last field");
});

t.test("the size limits of a response are enforced exactly", async (t) => {
  for (const [name, limit, createText, kind] of [
    ["reason", 65_536, (n: number) => "HTTP/1.1 200 ".padEnd(n, "k"), "incomplete"],
    ["unfinished head", 65_536, (n: number) => "HTTP/1.1 200\r\nA: ".padEnd(n, "b"), "incomplete"],
    ["fields", 200, (n: number) => `HTTP/1.1 200\r\n${"A:\r\n".repeat(n)}\r\n`, "response"],
  ] as const) {
    t.equal(parseAtOffset(parseResponseHead, createText(limit)).kind, kind, name);
    const larger = parseAtOffset(parseResponseHead, createText(limit + 1));
    t.strictSame(larger, { kind: "malformed", status: 502 }, name);
  }
});
