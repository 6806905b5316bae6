import t from "tap";
import type { DockerEngine } from "../../../src/agent/runtime/io/docker/docker-engine.ts";
import { isInsecureRegistry } from "../../../src/agent/runtime/io/docker/images/insecure-registries.ts";

t.test("a registry is insecure if the engine lists its name or its address range", async (t) => {
  const RegistryConfig = {
    IndexConfigs: { "127.0.0.1:5000": { Secure: false }, "127.0.189.2": { Secure: true } },
    InsecureRegistryCIDRs: ["127.0.189.0/24", "::1/128"],
  };
  const engine = { info: async () => ({ RegistryConfig }) } as unknown as DockerEngine;
  const cases = {
    "127.0.0.1:5000": true,
    "127.0.0.1:5001": false,
    "127.0.189.1:80": true,
    "127.0.189.2": false,
  };
  for (const [registry, expected] of Object.entries(cases))
    t.equal(await isInsecureRegistry(engine, registry, new AbortController()), expected, registry);
});
