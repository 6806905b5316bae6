// Real S3 and SFTP servers for backup repositories. They stop with the test.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { userInfo } from "node:os";
import type { Test } from "tap";
import { findS3Server } from "../../../scripts/backup-tools.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { freePort } from "../../proxy/fixtures/harness.ts";

const weed = findS3Server();
const sshd = "/usr/sbin/sshd";
const passwordLine = "RESTIC_PASSWORD=correct-horse";

export const s3Unavailable = weed === undefined && "needs SeaweedFS";
export const sftpUnavailable = !existsSync(sshd) && "needs openssh-server";

/** Starts a server, and waits until its log matches `ready`. */
async function serve(t: Test, [program = "", ...args]: readonly string[], ready: RegExp) {
  const child = spawn(program, args, {
    stdio: ["ignore", "ignore", "pipe"],
    env: { PATH: process.env["PATH"] },
  });
  const exited = once(child, "exit");
  t.teardown(() => child.kill("SIGKILL") && exited);
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  let log = "";
  child.stderr.setEncoding("utf8").on("data", (chunk: string) => {
    if (ready.test(log + chunk)) resolve();
    log = (log + chunk).slice(-2_000);
  });
  exited.then(() => reject(new Error(`${program} exited: ${log}`)), reject);
  await promise;
}

/**
 * SeaweedFS behind a certificate of its own. Append `/BUCKET` to `address`. To serve a test network,
 * give its address as `host`, and as `wrapper` a command that enters it.
 */
export async function startS3(
  t: Test,
  { host = "127.0.0.1", wrapper = [] as readonly string[] } = {},
) {
  const directory = shortDirectory(t);
  const [accessKey, secretKey] = ["test-access-key", "test-secret-key"];
  const identities = [
    { name: "test", credentials: [{ accessKey, secretKey }], actions: ["Admin"] },
  ];
  writeFileSync(`${directory}/s3.json`, JSON.stringify({ identities }));
  const request = `req -x509 -newkey rsa:2048 -nodes -keyout key -out cert -subj /CN=s3 -addext subjectAltName=IP:${host}`;
  execFileSync("openssl", request.split(" "), { cwd: directory, stdio: "ignore" });
  const listeners = ["s3", "master", "volume", "filer"].flatMap((each) => [
    `${each}.port`,
    `${each}.port.grpc`,
  ]);
  const ports = await Promise.all(listeners.map(() => freePort()));
  const flags = {
    ...Object.fromEntries(listeners.map((name, index) => [name, ports[index]])),
    dir: directory,
    ip: "127.0.0.1",
    "ip.bind": "127.0.0.1",
    "master.telemetry": false,
    "master.volumeSizeLimitMB": 64,
    "volume.max": 100,
    "volume.minFreeSpace": 0,
    "filer.localSocket": `${directory}/filer.sock`,
    s3: true,
    "s3.ip.bind": host,
    "s3.port.iceberg": 0,
    "s3.localSocket": `${directory}/s3.sock`,
    "s3.config": `${directory}/s3.json`,
    "s3.cert.file": `${directory}/cert`,
    "s3.key.file": `${directory}/key`,
  };
  const args = Object.entries(flags).map(([name, value]) => `-${name}=${value}`);
  await serve(
    t,
    [...wrapper, weed ?? "weed", "-logtostderr", "server", ...args],
    /Start Seaweed S3 API Server/,
  );
  const lines = [
    passwordLine,
    `AWS_ACCESS_KEY_ID=${accessKey}`,
    `AWS_SECRET_ACCESS_KEY=${secretKey}`,
    `CA_CERTIFICATE=${readFileSync(`${directory}/cert`)}`,
  ];
  return { address: `s3:https://${host}:${ports[0]}`, secret: lines.join("\n") };
}

/** An sshd on loopback that accepts one new key. Append `/NAME` to `address`. */
export async function startSftp(t: Test) {
  const directory = shortDirectory(t);
  const read = (name: string) => readFileSync(`${directory}/${name}`, "utf8");
  for (const name of ["host", "client"])
    execFileSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", `${directory}/${name}`]);
  const { uid, username } = userInfo();
  if (uid === 0) mkdirSync("/run/sshd", { recursive: true });
  const port = await freePort();
  const settings = [
    `ListenAddress 127.0.0.1:${port}`,
    `HostKey ${directory}/host`,
    `AuthorizedKeysFile ${directory}/client.pub`,
    "AuthenticationMethods publickey",
    "StrictModes no",
    "PidFile none",
    "Subsystem sftp internal-sftp",
    "ForceCommand internal-sftp",
  ];
  writeFileSync(`${directory}/config`, settings.join("\n"));
  await serve(t, [sshd, "-D", "-e", "-f", `${directory}/config`], /Server listening/);
  const secretWith = (key: string, host: string) =>
    `${passwordLine}\nSSH_PRIVATE_KEY=${read(key)}SSH_HOST_KEY=${read(`${host}.pub`)}`;
  return {
    address: `sftp://${username}@127.0.0.1:${port}/${directory}`,
    secret: secretWith("client", "host"),
    withWrongKey: secretWith("host", "host"),
    withWrongHostKey: secretWith("client", "client"),
  };
}
