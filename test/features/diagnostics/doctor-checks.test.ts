import t from "tap";
import { nodeId } from "../../../src/lib/index.ts";
import { probeDataPath } from "../../../src/node/report/doctor-checks.ts";
import { createTlsIdentity } from "../../../src/proxy/io/mesh/data-path.ts";
import { makeAuthority } from "../../proxy/fixtures/certificates.ts";
import { authority, freePort, startProxyHarness } from "../../proxy/fixtures/harness.ts";

const self = nodeId("n1");

t.test(
  "the data path check succeeds, or reports why the peer's proxy is unreachable",
  async (t) => {
    const proxy = await startProxyHarness(t, "n2");
    const peer = { id: nodeId("n2"), address: `127.0.0.1:${proxy.configuration.edgePort}` };
    const ours = createTlsIdentity(await authority.issue(self));
    t.equal(await probeDataPath(peer, ours), undefined, "succeeds even with no published port");
    t.match(await probeDataPath({ ...peer, id: nodeId("n3") }, ours), {
      message: /not issued for node n3/,
      isTimeout: false,
    });
    const otherAuthority = await makeAuthority();
    const foreign = createTlsIdentity({ ...(await otherAuthority.issue(self)), ca: authority.pem });
    t.match(
      await probeDataPath(peer, foreign),
      { message: /closed/, isTimeout: false },
      "the peer rejects our certificate",
    );
    const closedPort = { ...peer, address: `127.0.0.1:${await freePort()}` };
    t.match(await probeDataPath(closedPort, ours), { message: /ECONNREFUSED/, isTimeout: false });
  },
);
