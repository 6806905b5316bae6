import { join } from "node:path";
import t from "tap";
import { findEngineDirectories } from "../../../../src/agent/runtime/io/docker/engine-directories.ts";

const classic = { DockerRootDir: "/srv/docker", DriverStatus: [["Supports d_type", "true"]] };
const withContainerd = (Address: string) => ({
  ...classic,
  DriverStatus: [["driver-type", "io.containerd.snapshotter.v1"]],
  Containerd: { Address },
});

t.test("images are below containerd's root if the engine uses that store", async (t) => {
  const directory = t.testdir({
    moved: 'version = 2\n#root = "/old"\nroot = "/data/containerd"\n[grpc]\n',
    nested: 'version = 2\n[plugins.x]\n  root = "/other"\n',
  });
  const findImages = async (info: object, config: string) =>
    (await findEngineDirectories(info, join(directory, config)))?.images;
  const system = withContainerd("/run/containerd/containerd.sock");
  const managed = withContainerd("/var/run/docker/containerd/containerd.sock");
  t.equal(await findImages(classic, "moved"), "/srv/docker");
  t.equal(await findImages(system, "moved"), "/data/containerd");
  t.equal(await findImages(system, "nested"), "/var/lib/containerd");
  t.equal(await findImages(system, "missing"), "/var/lib/containerd");
  t.equal(await findImages(managed, "moved"), "/srv/docker/containerd");
});
