import { once } from "node:events";
import { request } from "node:http";
import { createServer } from "node:net";
import t from "tap";
import { WebSocket } from "ws";
import { encodeData, readSpdyFrames } from "../../../../src/features/kubernetes/streams/io/spdy.ts";
import type { KubeHarness } from "../harness.ts";
import { podPath, startPod } from "./pod-sessions.ts";
import { synStream } from "./spdy-client.ts";

/** Returns the server's messages, once it has closed the WebSocket normally. */
async function talk(kube: KubeHarness, path: string, protocol: string, ...inputs: string[]) {
  const socket = new WebSocket(`${kube.url}${podPath}/${path}`, protocol || []);
  const messages: string[] = [];
  socket.on("message", (data, isBinary) => messages.push(isBinary ? `${data}` : `text ${data}`));
  socket.on("open", () => {
    for (const input of inputs) socket.send(input);
  });
  const [code] = await once(socket, "close");
  if (code !== 1000) throw new Error(`The WebSocket closed with ${code}`);
  return messages;
}

/** Opens streams with the ids 1, 3 and so on. Returns the text of each one that the server ended. */
async function talkSpdy(url: string, protocol: string, types: string[], ...inputs: Buffer[]) {
  const headers = {
    connection: "Upgrade",
    upgrade: "SPDY/3.1",
    "x-stream-protocol-version": protocol,
  };
  const [, socket] = await once(request(url, { method: "POST", headers }).end(), "upgrade");
  const opens = types.map((streamtype, i) => synStream(2 * i + 1, { streamtype }));
  socket.write(Buffer.concat([...opens, ...inputs]));
  const frames = (await Array.fromAsync(readSpdyFrames(socket))).filter(
    (frame) => frame.kind === "data",
  );
  const textOf = (id: number) =>
    frames.flatMap((frame) => (frame.id === id ? `${frame.bytes}` : [])).join("");
  const ends = frames.filter(({ isLast }) => isLast);
  return Object.fromEntries(ends.map(({ id }) => [types[(id - 1) / 2], textOf(id)]));
}

const success = '{"metadata":{},"status":"Success"}';
const failure = "The command exited with code 7.";

t.test("exec over SPDY carries input, output and the result of each version", async (t) => {
  const { kube } = await startPod(t);
  const url = `${kube.url}${podPath}/exec?command=7&stdin=1&stdout=1&stderr=1`;
  const types = ["error", "stdin", "stdout", "stderr"];
  const input = encodeData(3, Buffer.from("hello"), true);
  for (const version of ["", "v2.", "v3."])
    t.strictSame(await talkSpdy(url, `${version}channel.k8s.io`, types, input), {
      error: failure,
      stdin: "",
      stdout: "hello",
      stderr: "",
    });
  const { error } = await talkSpdy(url, "channel.k8s.io, v4.channel.k8s.io", types, input);
  t.strictSame(JSON.parse(error).details.causes, [{ reason: "ExitCode", message: "7" }]);
});

t.test("attach over SPDY with a terminal takes its size, and waits for no stderr", async (t) => {
  const { kube } = await startPod(t);
  const streams = await talkSpdy(
    `${kube.url}${podPath}/attach?stdin=1&stdout=1&stderr=1&tty=1`,
    "v4.channel.k8s.io",
    ["error", "stdin", "stdout", "resize"],
    encodeData(7, Buffer.from('{"Width":80,"Height":24}\n')),
    encodeData(3, Buffer.from("wide"), true),
  );
  t.has(streams, { stdout: "80 columns wide", error: success });
});

t.test("a SPDY client that sends data before its streams are open runs nothing", async (t) => {
  const { kube, sessions } = await startPod(t);
  const url = `${kube.url}${podPath}/exec?command=0&stdout=1`;
  t.strictSame(
    await talkSpdy(url, "v4.channel.k8s.io", ["error"], encodeData(1, Buffer.of(0))),
    {},
  );
  t.strictSame(sessions, []);
});

t.test("exec speaks the older and the base64 protocols of WebSockets", async (t) => {
  const { kube } = await startPod(t);
  const exec = (exitCode: number, protocol: string, input = "\x00hi.") =>
    talk(kube, `exec?stdin=1&stdout=1&command=${exitCode}`, protocol, input);
  t.strictSame(await exec(0, "channel.k8s.io"), ["\x01hi.", "\x03"]);
  t.strictSame(await exec(7, ""), ["\x01hi.", `\x03${failure}`]);
  t.strictSame(await exec(0, "v4.base64.channel.k8s.io", `0${btoa("hi.")}`), [
    `text 1${btoa("hi.")}`,
    `text 3${btoa(success)}`,
  ]);
  await t.rejects(exec(0, "v9.channel.k8s.io"), /400/);
});

t.test("a WebSocket gets the same log as a plain request", async (t) => {
  const { kube } = await startPod(t);
  const { body: log } = await kube.request("GET", `${podPath}/log`);
  t.strictSame(await talk(kube, "log", "binary.k8s.io"), [log]);
  t.strictSame(await talk(kube, "log", "base64.binary.k8s.io"), [`text ${btoa(log)}`]);
  await t.rejects(talk(kube, "log?container=none", "binary.k8s.io"), /400/);
});

t.test("port forwarding over channels has data and errors for each port", async (t) => {
  const server = createServer((socket) => socket.once("data", (text) => socket.end(`got ${text}`)));
  const { kube } = await startPod(t, { 80: server });
  t.strictSame(await talk(kube, "portforward?ports=81,80", "v4.channel.k8s.io", "\x02hi"), [
    "\x00\x51\x00",
    "\x01\x51\x00",
    "\x02\x50\x00",
    "\x03\x50\x00",
    "\x01Nothing listens.",
    "\x02got hi",
  ]);
  for (const query of ["", "ports=0", "ports=http", `ports=80${",80".repeat(32)}`])
    await t.rejects(talk(kube, `portforward?${query}`, "v4.channel.k8s.io"), /400/);
});
