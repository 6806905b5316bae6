import t from "tap";
import type { PinImage } from "../../../../src/features/images/pin-images.ts";
import { KubeHarness } from "../harness.ts";
import { pod, template, workload } from "./manifests.ts";

const imagesOf = ({ cluster }: KubeHarness) =>
  [...cluster.state.services.values()].map(({ spec }) => spec.template.image);

t.test("only a new template with the policy Always resolves its tag again", async (t) => {
  let lookups = 0;
  await using api = await KubeHarness.start({
    deps: { pinImage: async (image) => `${image}@sha256:${++lookups}` },
  });
  const deploy = async (imagePullPolicy: string, args: string[], replicas = 1) => {
    const { spec } = await api.apply(
      workload("Deployment", { replicas, template: template({ imagePullPolicy, args }) }),
    );
    t.equal(spec.template.spec.containers[0].image, "web:1");
    return imagesOf(api).join();
  };
  t.equal(await deploy("IfNotPresent", ["a"]), "web:1@sha256:1");
  t.equal(await deploy("IfNotPresent", ["b"]), "web:1@sha256:1");
  t.equal(await deploy("Always", ["b"]), "web:1@sha256:2");
  t.equal(await deploy("Always", ["b"], 2), "web:1@sha256:2");
});

t.test("a dry run and a write that admission refuses look up no image", async (t) => {
  await using api = await KubeHarness.start({
    deps: { pinImage: async () => void t.fail("looked up") },
  });
  t.equal((await api.tryApply(pod(), { query: "dryRun=All" })).status, 201);
  const token = api.createToken({ role: "deploy", namespaces: ["default"] });
  t.equal((await api.tryApply(pod({ image: "abc123" }), { token })).status, 403);
});

t.test("an image that fits no node is reported by the write", async (t) => {
  await using api = await KubeHarness.start({
    deps: {
      pinImage: async (image) => `${image}@sha256:1`,
      findPlatformImages: async (image) => ({ "linux/arm64": image }),
    },
  });
  const { warnings } = await api.tryApply(workload("Deployment"));
  t.match(warnings, "is for linux/arm64, but the nodes that may run it are linux/amd64");
});

t.test("a registry that fails is asked once, and the nodes' copies are used", async (t) => {
  let lookups = 0;
  const pinImage: PinImage = async (image, { policy }) => {
    if (policy === "never" && image === "built") return "built@content:1";
    if (policy !== "never") lookups += 1;
    throw new Error("unavailable");
  };
  await using api = await KubeHarness.start({ deps: { pinImage } });
  t.match((await api.tryApply(pod({ image: "built" }))).warnings, "a node's copy of built");
  await api.apply(workload("Deployment"));
  t.same([lookups, ...imagesOf(api)], [1, "built@content:1", "web:1"]);
  api.cluster.now += 60_000;
  await api.apply(workload("StatefulSet"));
  t.equal(lookups, 2);
});
