// A real Git server: `git http-backend` behind TLS with a password, and `sshd` with a key.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtempDisposable, readFile, rm, symlink, writeFile } from "node:fs/promises";
import type { IncomingMessage, ServerResponse } from "node:http";
import { createServer as createHttpsServer } from "node:https";
import { type AddressInfo, createServer, type Server } from "node:net";
import { tmpdir, userInfo } from "node:os";
import { dirname, join } from "node:path";
import { pipeline } from "node:stream/promises";
import { promisify } from "node:util";
import { sshdWithoutHome } from "../../../scripts/test-tools.ts";

/** Contents by path. `null` deletes a file or directory. */
export type Files = Readonly<
  Record<string, string | Uint8Array | { readonly link: string } | null>
>;
export type GitServer = Awaited<ReturnType<typeof startGitServer>>;

const [username, password] = ["deploy", "Zq8vK2mXw41pLr7T"];
const env = { PATH: process.env["PATH"], GIT_CONFIG_NOSYSTEM: "1" };

async function run(cwd: string, program: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(program, args, { cwd, env })).stdout.trim();
}

/**
 * Listens on the IP address `bindAddress`, which clients reach as `host`, and by default on free
 * ports. It runs in this process, so do not block that.
 */
export async function startGitServer(host = "127.0.0.1", bindAddress = host, wantedHttpsPort = 0) {
  const resources = new AsyncDisposableStack();
  const root = resources.use(await mkdtempDisposable(join(tmpdir(), "skein-git-"))).path;
  const read = (name: string) => readFile(join(root, name), "utf8");
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=git -addext subjectAltName=IP:${host} -keyout tls.key -out ca.pem`;
  await run(root, "openssl", ...request.split(" "));
  for (const name of ["host_key", "ssh_key"])
    await run(root, "ssh-keygen", "-t", "ed25519", "-N", "", "-f", name);
  const [caCertificate, sshKey] = [await read("ca.pem"), await read("ssh_key")];
  const listen = async (server: Server, port = 0) => {
    server.on("connection", (socket) => resources.defer(() => void socket.destroy()));
    await once(server.listen(port, bindAddress), "listening");
    resources.defer(() => void server.close());
    return (server.address() as AddressInfo).port;
  };
  const faults: {
    /** Answers HTTPS requests in place of Git while it is set. */
    respond?: ((request: IncomingMessage, response: ServerResponse) => void) | undefined;
    /** Makes `sshd` drop `GIT_PROTOCOL`, as it does by default. */
    hasOldProtocol?: boolean;
  } = {};
  const httpsPort = await listen(
    createHttpsServer({ key: await read("tls.key"), cert: caCertificate }, (incoming, response) =>
      faults.respond ? faults.respond(incoming, response) : serveHttp(root, incoming, response),
    ),
    wantedHttpsPort,
  );
  const sshPort = await listen(await createSshServer(root, faults));
  const knownHosts = `[${host}]:${sshPort} ${await read("host_key.pub")}`;
  await writeFile(join(root, "known_hosts"), knownHosts);
  await writeFile(join(root, "password"), password);
  return {
    /** Has the files `ca.pem`, `password`, `ssh_key` and `known_hosts`. */
    root,
    faults,
    async createRepository(name: string) {
      const path = join(root, `${name}.git`);
      return {
        ...(await initRepository(path)),
        https: {
          url: `https://${host}:${httpsPort}/${name}.git`,
          username,
          password,
          caCertificate,
        },
        ssh: { url: `ssh://${userInfo().username}@${host}:${sshPort}${path}`, sshKey, knownHosts },
      };
    },
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}

/** The work tree's own repository is served, so a commit is a push, and a reset a force-push. */
async function initRepository(directory: string) {
  const git = (...args: string[]) =>
    run(
      directory,
      "git",
      "-c",
      "user.name=Ann",
      "-c",
      "user.email=ann@example.com",
      "-c",
      "gc.auto=0",
      ...args,
    );
  await mkdir(directory);
  await git("init", "--template=", "--initial-branch=main");
  return {
    directory,
    git,
    /** Returns the commit's id. */
    async commit(files: Files, message = "Change files"): Promise<string> {
      for (const [name, content] of Object.entries(files)) {
        const path = join(directory, name);
        await rm(path, { recursive: true, force: true });
        if (content === null) continue;
        await mkdir(dirname(path), { recursive: true });
        if (typeof content === "object" && "link" in content) await symlink(content.link, path);
        else await writeFile(path, content);
      }
      await git("add", "--all");
      await git("commit", "--quiet", "--allow-empty", "--message", message);
      return await git("rev-parse", "HEAD");
    },
  };
}

function serveHttp(root: string, request: IncomingMessage, response: ServerResponse): void {
  const { headers, method, url = "" } = request;
  if (headers.authorization !== `Basic ${btoa(`${username}:${password}`)}`) {
    response.writeHead(401, { "www-authenticate": 'Basic realm="git"' }).end();
    return;
  }
  const [path, query] = url.split("?");
  const backend = spawn("git", ["http-backend"], {
    stdio: ["pipe", "pipe", "ignore"],
    env: {
      ...env,
      GIT_PROJECT_ROOT: root,
      GIT_HTTP_EXPORT_ALL: "1",
      GIT_PROTOCOL: headers["git-protocol"]?.toString(),
      REQUEST_METHOD: method,
      PATH_INFO: path,
      QUERY_STRING: query,
      CONTENT_TYPE: headers["content-type"],
      HTTP_CONTENT_ENCODING: headers["content-encoding"],
    },
  });
  request.pipe(backend.stdin).on("error", () => undefined);
  async function* stripCgiHeaders(chunks: AsyncIterable<Buffer>) {
    let head = "";
    for await (const chunk of chunks) {
      if (response.headersSent) {
        yield chunk;
        continue;
      }
      head += chunk.toString("latin1");
      const end = head.indexOf("\r\n\r\n");
      if (end < 0) continue;
      const fields = head
        .slice(0, end)
        .split("\r\n")
        .flatMap((line) => line.split(": "));
      response.writeHead(Number(/^Status: (\d+)/m.exec(head)?.[1] ?? 200), fields);
      yield Buffer.from(head.slice(end + 4), "latin1");
    }
  }
  pipeline(backend.stdout, stripCgiHeaders, response).catch(() => backend.kill());
}

/** Starts one `sshd` for each connection, as inetd does. It runs only Git's commands. */
async function createSshServer(
  root: string,
  faults: { hasOldProtocol?: boolean },
): Promise<Server> {
  if (userInfo().uid === 0) await mkdir("/run/sshd", { recursive: true });
  const options = [
    `HostKey=${root}/host_key`,
    `AuthorizedKeysFile=${root}/ssh_key.pub`,
    "AuthenticationMethods=publickey",
    "StrictModes=no",
    "DisableForwarding=yes",
    sshdWithoutHome,
    'ForceCommand=git-shell -c "$SSH_ORIGINAL_COMMAND"',
  ];
  const args = ["-i", "-f", "/dev/null", ...options.flatMap((each) => ["-o", each])];
  return createServer({ pauseOnConnect: true }, (socket) => {
    const protocol = faults.hasOldProtocol ? [] : ["-o", "AcceptEnv=GIT_PROTOCOL"];
    spawn("/usr/sbin/sshd", [...args, ...protocol], { stdio: [socket, socket, "ignore"] });
    socket.destroy();
  });
}
