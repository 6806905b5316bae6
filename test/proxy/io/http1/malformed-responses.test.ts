import t, { type Test } from "tap";
import { randomBelow, seededRandom, silentLogger } from "../../../../src/lib/index.ts";
import { repairResponse } from "../../../../src/proxy/http/repair-response.ts";
import { FailureLog } from "../../../../src/proxy/io/failure-log.ts";
import { get, startRawPeers } from "../../fixtures/raw-peers.ts";

const ok = "HTTP/1.1 200 OK\r\n";
const chunked = `${ok}Transfer-Encoding: chunked\r\n\r\n`;

async function startForwarder(t: Test) {
  const { open, logged } = await startRawPeers(t);
  const forward = async (response: string, request = get("Connection: close\r\n")) => {
    const { client, replica } = await open(request);
    await Promise.all([replica.socket.end(response, "latin1"), replica.ended, client.ended]);
    return client.text.replace("Connection: close\r\n", "");
  };
  return { forward, logged };
}

t.test("a non-conforming but unambiguous response is repaired", async (t) => {
  const { forward, logged } = await startForwarder(t);
  const sized = `${ok}A: b c\r\nContent-Length: 2\r\n\r\nok`;
  for (const odd of [
    sized.replace("2\r\n", "2\r\ncontent-length: 2\r\n"),
    sized.replace("2\r\n", "2, 2\r\n"),
    sized.replace("A:", "Transfer-Encoding: identity\r\nA:"),
    sized.replace("A:", "Connection: Content-Length\r\nA:"),
    sized.replace("A:", "A :"),
    sized.replace("b c", "b\r\n\tc"),
    sized.replaceAll("\r", ""),
    `\r\n${sized}`,
  ]) {
    t.equal(await forward(odd), sized, JSON.stringify(odd));
  }
  const padded = `${chunked}1  \r\no\r\n1 ;x\r\nk\r\n0\r\n\r\n`;
  t.equal(await forward(padded), `${chunked}2\r\nok\r\n0\r\n\r\n`);
  t.equal(await forward(padded, "GET / HTTP/1.0\r\n\r\n"), `${ok}\r\nok`);
  t.strictSame(logged, []);
});

t.test("an ambiguous response becomes a 502, with its fault in the body and the log", async (t) => {
  const { forward, logged } = await startForwarder(t);
  for (const [fault, response] of Object.entries({
    "does not begin with HTTP": "SSH-2.0-OpenSSH_9\r\n",
    "status line": "HTTP/1.1 OK then\r\n\r\n",
    "conflicting Content-Length": `${ok}Content-Length: 1\r\nContent-Length: 2\r\n\r\n`,
    "not a number": `${ok}Content-Length: -1\r\n\r\n`,
    "both Content-Length and": chunked.replace(ok, `${ok}Content-Length: 1\r\n`),
    "header 1 has an invalid name": `${ok}secret\r\n\r\n`,
    "Set-Cookie header contains a control": `${ok}Set-Cookie: secret\0\r\n\r\n`,
    "exceed 65536": `${ok}A: ${"a".repeat(70_000)}\r\n\r\n`,
    "a chunk of its body": `${chunked}zz\r\n`,
  })) {
    t.match(
      await forward(response),
      new RegExp(`^HTTP/1.1 502 (?!.*secret).*shop/web.*${fault}`, "s"),
    );
    t.match(logged.pop(), { reason: fault, task: "a" });
  }
});

t.test(
  "a replica that dies after an interim response or within its head gives a 502",
  async (t) => {
    const { forward } = await startForwarder(t);
    const post = "POST / HTTP/1.1\r\nHost: a\r\n\r\n";
    t.match(
      await forward("HTTP/1.1 100 Continue\r\n\r\n", post),
      /^HTTP\/1.1 100 Continue\r\n\r\nHTTP\/1.1 502 /,
    );
    t.match(await forward(`${ok}Content-Le`, post), /^HTTP\/1.1 502 /);
  },
);

t.test("a malformed chunk from either side aborts a started response", async (t) => {
  const { open } = await startRawPeers(t);
  for (const side of ["replica", "client"] as const) {
    const ends = await open(get("Transfer-Encoding: chunked\r\n"));
    ends.replica.socket.write(`${chunked}2\r\nok\r\n`);
    await ends.client.untilReceived("ok\r\n");
    ends[side].socket.write("zz\r\n");
    await ends.client.ended;
    t.ok(ends.client.text.endsWith("\r\n2\r\nok\r\n"), side);
  }
});

t.test("a POST with a body may switch protocols", async (t) => {
  const upgrade = "Connection: Upgrade\r\nUpgrade: tcp\r\n";
  const { open } = await startRawPeers(t);
  const { client, replica } = await open(
    `POST / HTTP/1.1\r\nHost: a\r\n${upgrade}Content-Length: 2\r\n\r\n{}ping`,
  );
  replica.socket.write(`HTTP/1.1 101 UPGRADED\r\n${upgrade}\r\npong`);
  await Promise.all([client.untilReceived("pong"), replica.untilReceived("{}ping")]);
  t.match(replica.text, upgrade);
});

t.test("a repaired response always has a valid head and an unchanged body", async (t) => {
  const random = seededRandom(21);
  const head = `${ok}A: b\r\nContent-Length: 4\r\nConnection: x`;
  const repaired = Array.from({ length: 2_000 }, () => {
    const at = randomBelow(random, head.length);
    const damage = "\r \t:,\0x"[randomBelow(random, 7)];
    return repairResponse(Buffer.from(`${head.slice(0, at)}${damage}${head.slice(at)}\n\nb\n\ny`));
  }).flatMap((each) => (each.kind === "repaired" ? String(each.bytes) : []));
  t.ok(repaired.length > 100);
  t.strictSame(
    repaired.filter((text) => !/^([\t -~]+\r\n)+\r\nb\n\ny$/.test(text)),
    [],
  );
});

t.test("FailureLog condenses a flood into a few lines that count every failure", async (t) => {
  const lines: { repeats?: number }[] = [];
  const log = new FailureLog({ ...silentLogger, warn: (line) => void lines.push(line) });
  for (let i = 0; i < 1_000; i += 1) log.record(`reason ${i % 50}`, i);
  log.sweep(59_000);
  t.equal(lines.length, 11);
  log.sweep(61_000);
  t.equal(
    lines.reduce((sum, { repeats = 1 }) => sum + repeats, 0),
    1_000,
  );
});
