// Follows docs/how-to/serve-https.md. Pebble stands in for Let's Encrypt, and an HAProxy that checks
// the node's certificate stands in for Cloudflare in its mode Full (strict).

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { FakeInternet, noPebble } from "../../features/certificates/outside.ts";
import { noHaproxy, startRedirectingProxy } from "../../features/certificates/redirecting-proxy.ts";
import { findTranscriptRunBy } from "../../printed/transcripts/find.ts";
import { checkTranscript } from "../../printed/transcripts/report.ts";
import { runTranscript } from "../../printed/transcripts/run.ts";
import { untilValue } from "../../until.ts";
import { GuideHosts } from "../guide-hosts.ts";
import { neighbour, testHostsUnavailable } from "../test-hosts.ts";

const options = {
  skip: testHostsUnavailable() ?? noPebble ?? noHaproxy ?? false,
  timeout: 400_000,
};
t.setTimeout(options.timeout);

const host = "shop.example.com";
const ports = { dns: 14053, http: 80, https: 443 };

t.test("the guide to HTTPS works as printed", options, async (t) => {
  const cluster = await GuideHosts.boot(t, 1);
  const { hosts, folder: directory } = cluster;
  const { address } = neighbour;
  const origin = hosts.address(1);
  const run = (argv: readonly string[]) => hosts.open(neighbour.number, argv);
  await using outside = new FakeInternet({ address, directory, ports }, run);
  const originCaPem = await outside.call("root");
  await using proxy = await startRedirectingProxy(
    { address, names: [host], origins: [origin], ports, directory, originCaPem },
    run,
  );
  await outside.call("point", host, [origin]);
  Object.assign(process.env, outside.environment);
  await cluster.startCluster([
    `--issuer=${outside.issuer}`,
    `--issuer-resolver=${address}:${ports.dns}`,
  ]);
  await cluster.must("docker tag skein-test/web:1 example/web:1");

  const addSecondName = `sed 's/x-ingress: \\[/&"www.example.com:80", /' compose.yaml | skein up --no-wait -f -`;
  const pointSecondName = () => outside.call("point", "www.example.com", [origin]);
  const requestOrigin = () => outside.call("https", { address: origin, host });
  let firstSerial = "";
  const turnOnProxy = async () => {
    firstSerial = (await requestOrigin()).serial;
    await outside.call("point", host, [address]);
    // The reader's curl trusts the proxy's certificate, and no other.
    writeFileSync(join(directory, "proxy-ca.pem"), proxy.caPem);
    writeFileSync(join(directory, ".curlrc"), `cacert proxy-ca.pem\nconnect-to "::${address}:"\n`);
  };
  const untilRenewed = () =>
    untilValue(
      "the node serves a certificate that was validated through the proxy",
      requestOrigin,
      ({ status, serial }) => status === 200 && serial !== firstSerial,
    );

  const transcript = findTranscriptRunBy(import.meta.filename, "docs/how-to/serve-https.md");
  const results = await runTranscript(transcript.blocks, {
    type: cluster.type,
    context: undefined,
    repeatReadOnlyMs: 60_000,
    rules: [
      {
        command: /^skein up/,
        after: [() => cluster.untilPrinted("skein certificate ls", /valid/)],
      },
      { prose: /has no DNS record yet/, before: [addSecondName] },
      { command: /^skein certificate renew www/, before: [pointSecondName] },
      { prose: /Turn on Cloudflare's proxy/, before: [turnOnProxy] },
      { prose: /Wait half a minute/, before: [untilRenewed] },
    ],
  });
  checkTranscript(t, transcript, results);
});
