import { chmodSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import t from "tap";
import { parseEngineIdentity } from "../../../../src/agent/runtime/io/docker/engine-identity.ts";
import { findInstalledSocket } from "../../../../src/agent/runtime/io/docker/engine-socket.ts";
import { DockerImageStore } from "../../../../src/agent/runtime/io/docker/images/docker-image-store.ts";
import { DockerImages } from "../../../../src/agent/runtime/io/docker/images/docker-images.ts";
import { DockerVolumeStore } from "../../../../src/agent/runtime/io/docker/volumes/docker-volume-store.ts";
import { systemClock } from "../../../../src/lib/io/system.ts";
import { contractOwner } from "../container-runtime.contract.ts";
import { openFakeEngine } from "./fake-engine.ts";

const version = (MinAPIVersion: string, ApiVersion: string) => ({
  Version: "5.8",
  MinAPIVersion,
  ApiVersion,
});

t.test("the API version is the preferred one, or the nearest that the engine has", async (t) => {
  for (const [oldest, newest, expected] of [
    ["1.12", "1.41", "1.41"],
    ["1.44", "1.55", "1.51"],
    ["1.9", "1.100", "1.51"],
    ["1.53", "1.60", "1.53"],
  ] as const) {
    t.equal(parseEngineIdentity(version(oldest, newest)).apiVersion, expected);
  }
});

t.test("Podman is recognized by its component", async (t) => {
  const Components = [{ Name: "Podman Engine" }];
  t.strictSame(parseEngineIdentity({ ...version("1.24", "1.44"), Components }), {
    name: "podman",
    version: "Podman 5.8",
    apiVersion: "1.44",
  });
});

t.test("requests name the version, which is negotiated again after a disconnect", async (t) => {
  const current = version("1.12", "1.41");
  const { engine, paths, options } = await openFakeEngine(t, { "/version": [200, current] });
  const store = new DockerVolumeStore(engine, contractOwner);
  await store.find("a", options);
  await store.find("b", options);
  Object.assign(current, version("1.44", "1.55"));
  engine.markDisconnected();
  await store.find("c", options);
  t.strictSame(paths, [
    "/version",
    "/v1.41/volumes/a",
    "/v1.41/volumes/b",
    "/version",
    "/v1.51/volumes/c",
  ]);
});

t.test("an engine that hides its version is not taken for Docker", async (t) => {
  const { engine, options } = await openFakeEngine(t, {
    "/version": [403, {}],
    "/info": [200, {}],
  });
  t.notOk(await new DockerImageStore(engine, () => undefined).reusesLayers(options));
});

t.test("errors and sizes are read without the fields that newer APIs drop", async (t) => {
  const failure = { errorDetail: { message: "no space left" } };
  const { engine, options } = await openFakeEngine(t, {
    "/version": [200, version("1.53", "1.60")],
    "/v1.53/images/create": [200, failure],
    "/v1.53/images/load": [200, failure],
    "/v1.53/system/df": [200, { VolumeUsage: { Items: [{ Name: "a", UsageData: { Size: 7 } }] } }],
  });
  await t.rejects(new DockerImages(engine, systemClock).ensure("web", options), /no space left/);
  const archive = Readable.from([Buffer.alloc(1)]);
  await t.rejects(
    new DockerImageStore(engine, () => undefined).load(archive, options),
    /no space left/,
  );
  t.equal(await new DockerVolumeStore(engine, contractOwner).size("a", options), 7);
});

t.test("the first installed engine is used, even if only the second is running", async (t) => {
  const directory = t.testdir({ stopped: "", "running.sock": "" });
  chmodSync(join(directory, "stopped"), 0o755);
  const socketOf = (program: string) => join(directory, `${program}.sock`);
  const find = (...programs: string[]) =>
    findInstalledSocket(
      programs.map((program) => ({ program, socketPath: socketOf(program) })),
      directory,
    );
  t.equal(find("stopped", "running"), socketOf("stopped"));
  t.equal(find("missing", "running"), socketOf("running"));
  t.equal(find("missing"), undefined);
});
