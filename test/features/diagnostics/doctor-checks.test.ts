import t from "tap";
import { nodeId } from "../../../src/lib/index.ts";
import { probeDataPath } from "../../../src/node/report/doctor-checks.ts";
import { createTlsIdentity } from "../../../src/proxy/io/mesh/data-path.ts";
import { makeAuthority } from "../../proxy/fixtures/certificates.ts";
import { authority, freePort, startRig } from "../../proxy/fixtures/rig.ts";

const self = nodeId("n1");

t.test(
  "the data path check succeeds, or reports why the peer's proxy is unreachable",
  async (t) => {
    const rig = await startRig(t, "n2");
    const there = { id: nodeId("n2"), address: `127.0.0.1:${rig.configuration.edgePort}` };
    const ours = createTlsIdentity(await authority.issue(self));
    t.equal(await probeDataPath(there, ours), undefined, "succeeds even with no published port");
    t.match(await probeDataPath({ ...there, id: nodeId("n3") }, ours), {
      message: /not issued for node n3/,
      isTimeout: false,
    });
    const stranger = await makeAuthority();
    const foreign = createTlsIdentity({ ...(await stranger.issue(self)), ca: authority.pem });
    t.match(
      await probeDataPath(there, foreign),
      { message: /closed/, isTimeout: false },
      "the peer rejects our certificate",
    );
    const nobody = { ...there, address: `127.0.0.1:${await freePort()}` };
    t.match(await probeDataPath(nobody, ours), { message: /ECONNREFUSED/, isTimeout: false });
  },
);
