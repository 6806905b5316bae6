// Runs on a test host: a Docker volume plugin, and a stand-in for an NFS server. Both keep their
// files in the directory that is given as the argument, which all hosts share.

import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { connect, createServer as createRelay, type Socket } from "node:net";
import { json } from "node:stream/consumers";

const [, , shared = ""] = process.argv;
for (const path of ["/run/docker/plugins", "/run/backends", `${shared}/plugin`, `${shared}/nfs`])
  mkdirSync(path, { recursive: true });

/** As with a network disk, the files are at the mount point only while the engine has it mounted. */
function servePlugin(method: string, Name: string): object {
  const [data, Mountpoint] = [`${shared}/plugin/${Name}`, `/run/backends/${Name}`];
  if (method === "Activate") return { Implements: ["VolumeDriver"] };
  if (method === "Capabilities") return { Capabilities: { Scope: "global" } };
  if (method === "List")
    return { Volumes: readdirSync(`${shared}/plugin`).map((Name) => ({ Name })) };
  if (method === "Create") mkdirSync(data, { recursive: true });
  if (!existsSync(data)) return { Err: "no such volume" };
  if (method === "Remove") rmSync(data, { recursive: true });
  if (method === "Mount") execFileSync("mount", ["-o", "bind,X-mount.mkdir", data, Mountpoint]);
  if (method === "Unmount") execFileSync("umount", ["--lazy", Mountpoint]);
  return { Mountpoint, Volume: { Name, Mountpoint } };
}

createServer(async (request, response) => {
  const body = (await json(request).catch(() => null)) as { Name?: string } | null;
  response.end(JSON.stringify(servePlugin(request.url?.split(".")[1] ?? "", body?.Name ?? "")));
}).listen("/run/docker/plugins/disks.sock");

// A test kernel may lack NFS. So NFS mounts of 127.0.0.1 become bind mounts: the daemon's own in
// this wrapper, and the engine's in a relay that swaps options of equal length.
const wrapper = `#!/bin/sh
if [ "$1 $2 $3 $4 $5" = "-i -t nfs -o addr=127.0.0.1,vers=4.1" ]; then set -- --bind "\${6#:}" "$7"; fi
exec /bin/mount "$@"
`;
writeFileSync("/run/backends/mount", wrapper, { mode: 0o755 });

const nfs = ["addr=127.0.0.1,vers=4.1", `":${shared}/nfs`];
const bind = ["rw,rw,rw,rw,rw,rw,rbind", `"/${shared}/nfs`];

function relay(from: Socket, to: Socket, before: readonly string[], after: readonly string[]) {
  const swap = (chunk: string) =>
    before.reduce((text, each, i) => text.replaceAll(each, after[i] ?? ""), chunk);
  from.setEncoding("latin1").on("data", (chunk: string) => to.write(swap(chunk), "latin1"));
  from.on("end", () => to.end()).on("error", () => to.destroy());
}

createRelay({ allowHalfOpen: true }, (client) => {
  const engine = connect({ path: "/run/docker.sock", allowHalfOpen: true });
  relay(client, engine, nfs, bind);
  relay(engine, client, bind, nfs);
}).listen("/run/backends/engine.sock");
