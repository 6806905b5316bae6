import { execFile, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { cp, mkdtemp, rm, writeFile } from "node:fs/promises";
import { connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { messageOf } from "../../../src/lib/index.ts";
import { until } from "../../until.ts";

const execute = promisify(execFile);

/** Built locally, so that no registry is needed. */
export const testImage = "skein-contract-test:1";

export async function docker(...argv: readonly string[]): Promise<string> {
  const environment = { ...process.env, DOCKER_BUILDKIT: "0" };
  const { stdout } = await execute("docker", [...argv], { env: environment, timeout: 60_000 });
  return stdout.trim();
}

/** A node's volume keeper lets go of a volume only a moment after its service is removed. */
export async function removeVolumes(...names: readonly string[]): Promise<void> {
  const isRemoved = () =>
    docker("volume", "rm", "-f", ...names).then(
      () => true,
      (error: unknown) => (messageOf(error).includes("is in use") ? false : Promise.reject(error)),
    );
  if (names.length > 0) await until(`no container uses ${names.join(", ")}`, isRemoved);
}

/** Builds the test image. Returns the reason to skip the Docker tests, if any. */
export async function whyNoDocker(): Promise<string | undefined> {
  try {
    await docker("version", "--format", "{{.Server.Version}}");
  } catch (error) {
    return `no container engine responds: ${messageOf(error).trim().split("\n").at(-1)}`;
  }
  try {
    await buildTestImage();
    return undefined;
  } catch (error) {
    return `the test image cannot be built from /bin/busybox: ${messageOf(error)}`;
  }
}

async function buildTestImage(): Promise<void> {
  await buildFromBusybox(testImage, [
    "COPY busybox /bin/busybox",
    'RUN ["/bin/busybox", "--install", "-s", "/bin"]',
    "ENV PATH=/bin",
  ]);
}

/** Builds an image that has only a web server on port 8080, without a shell. Returns its name. */
export async function buildBareImage(): Promise<string> {
  const name = "skein-bare-test:1";
  // Under this name, busybox acts only as a web server.
  await buildFromBusybox(name, [
    "COPY busybox /httpd",
    "COPY Dockerfile /www/index.html",
    'CMD ["/httpd", "-f", "-p", "8080", "-h", "/www"]',
  ]);
  return name;
}

async function buildFromBusybox(image: string, steps: readonly string[]): Promise<void> {
  if ((await docker("images", "-q", image)) !== "") return;
  const context = await mkdtemp(join(tmpdir(), "skein-image-"));
  try {
    await cp(await realBusybox(), join(context, "busybox"), { dereference: true });
    await writeFile(join(context, "Dockerfile"), ["FROM scratch", ...steps].join("\n"));
    await docker("build", "-q", "-t", image, context);
  } finally {
    await rm(context, { recursive: true });
  }
}

async function realBusybox(): Promise<string> {
  const { stdout } = await execute("sh", ["-c", "command -v busybox"]);
  return stdout.trim();
}

/** Proxies the engine's socket, to simulate disconnects and a frozen engine. */
export async function proxySocket(path: string) {
  const sockets = new Set<Socket>();
  const links = new Set<{ readonly client: Socket; readonly engine: Socket }>();
  let isCut = false;
  let isFrozen = false;
  let lists = 0;
  const server = createServer((client) => {
    if (isCut) {
      client.destroy();
      return;
    }
    const engine = connect("/var/run/docker.sock");
    const link = { client, engine };
    links.add(link);
    for (const socket of [client, engine]) {
      sockets.add(socket);
      socket.on("error", () => undefined);
      socket.on("close", () => {
        client.destroy();
        engine.destroy();
        sockets.delete(socket);
        links.delete(link);
      });
    }
    client.on("data", (data) => {
      if (data.includes("/containers/json")) lists += 1;
    });
    if (!isFrozen) client.pipe(engine).pipe(client);
  });
  await new Promise<void>((resolve) => server.listen(path, resolve));
  return {
    /** The number of list requests so far. */
    get lists() {
      return lists;
    },
    cut() {
      isCut = true;
      for (const socket of sockets) socket.destroy();
    },
    restore() {
      isCut = false;
    },
    freeze() {
      isFrozen = true;
      for (const { client, engine } of links) {
        client.unpipe();
        engine.unpipe();
      }
    },
    thaw() {
      isFrozen = false;
      for (const { client, engine } of links) client.pipe(engine).pipe(client);
    },
    close() {
      this.cut();
      server.close();
    },
  };
}

const registryProgram = "/usr/bin/docker-registry";

export function whyNoRegistry(): string | false {
  return existsSync(registryProgram) ? false : `${registryProgram} is not installed`;
}

/** A registry on loopback, which engines trust without TLS. */
export async function startRegistry(): Promise<AsyncDisposable & { readonly port: number }> {
  const folder = await mkdtemp(join(tmpdir(), "skein-registry-"));
  const port = await freePort();
  const configuration = {
    version: 0.1,
    storage: { filesystem: { rootdirectory: join(folder, "data") } },
    http: { addr: `127.0.0.1:${port}` },
  };
  const file = join(folder, "config.yml"); // JSON is YAML.
  await writeFile(file, JSON.stringify(configuration));
  const registry = spawn(registryProgram, ["serve", file], { stdio: "ignore" });
  const deadline = AbortSignal.timeout(10_000);
  while (
    !(await fetch(`http://127.0.0.1:${port}/v2/`).then(
      (r) => r.ok,
      () => false,
    ))
  ) {
    deadline.throwIfAborted();
    await new Promise((next) => setTimeout(next, 50));
  }
  return {
    port,
    async [Symbol.asyncDispose]() {
      const ended = new Promise((resolve) => registry.once("exit", resolve));
      registry.kill();
      await ended;
      await rm(folder, { recursive: true });
    },
  };
}

async function freePort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const address = server.address();
  await new Promise((resolve) => server.close(resolve));
  if (typeof address !== "object" || address === null) throw new Error("no port is free");
  return address.port;
}
