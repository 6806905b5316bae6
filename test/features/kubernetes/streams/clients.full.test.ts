// Real clients on the transports that current kubectl does not use by default.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { PassThrough } from "node:stream";
import { promisify } from "node:util";
import { KubeConfig, PortForward } from "@kubernetes/client-node";
import t from "tap";
import { findKubeTool } from "../../../../scripts/kubernetes/tools.ts";
import { startPod } from "./pod-sessions.ts";

const kubectl = findKubeTool("kubectl") ?? "";

t.test("kubectl runs a command over SPDY", { skip: !kubectl && "needs kubectl" }, async (t) => {
  const { kube } = await startPod(t);
  const env = { HOME: kube.directory, KUBECTL_REMOTE_COMMAND_WEBSOCKETS: "false" };
  const args = ["--server", kube.url, "exec", "-i", "web", "--", "7"];
  const running = promisify(execFile)(kubectl, args, { env });
  const input = "0123456789".repeat(90_000);
  running.child.stdin?.end(input);
  const { code, stdout } = await running.catch((error) => error);
  t.equal(code, 7);
  t.ok(stdout === input, "all input comes back");
});

t.test("@kubernetes/client-node forwards a port, and closes the pod's connection", async (t) => {
  const server = createServer((socket) => socket.pipe(socket));
  const { kube } = await startPod(t, { 80: server });
  const config = new KubeConfig();
  config.loadFromClusterAndUser(
    { name: "test", server: kube.url, skipTLSVerify: true },
    { name: "admin" },
  );
  const input = new PassThrough();
  const output = new PassThrough();
  const accepted = once(server, "connection");
  await new PortForward(config).portForward("default", "web", [80], output, null, input);
  const [socket] = await accepted;
  input.write("hello");
  t.equal(`${await once(output, "data")}`, "hello");
  input.end();
  await once(socket, "close");
});
