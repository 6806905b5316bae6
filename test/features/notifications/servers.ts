// A real HTTP server and a real SMTP server on loopback, which record what they receive.

import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type IncomingHttpHeaders } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { SMTPServer } from "smtp-server";
import type { Test } from "tap";

export const mailPassword = "p@ss/w:rd%1";

export async function startWebhook(t: Test) {
  const requests: { path: string; headers: IncomingHttpHeaders; body: string }[] = [];
  /** Requests for these get status 503, and are not recorded. */
  const failingPaths = new Set<string>();
  const server = createServer(async (request, response) => {
    const { url: path = "", headers } = request;
    const body = await text(request).catch(() => undefined);
    if (failingPaths.has(path) || body === undefined) response.statusCode = 503;
    else requests.push({ path, headers, body });
    response.end(path);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.teardown(() => void server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { url, requests, failingPaths };
}

/** It has a self-signed certificate, and requires the user `ops`. */
export async function startMailServer(
  t: Test,
  directory: string,
  tls: "starttls" | "implicit" | "none",
) {
  const [keyFile, caFile] = [join(directory, "mail.key"), join(directory, "mail.crt")];
  const request =
    "req -x509 -newkey ed25519 -nodes -subj /CN=mail -addext subjectAltName=IP:127.0.0.1";
  execFileSync("openssl", [...request.split(" "), "-keyout", keyFile, "-out", caFile], {
    stdio: "ignore",
  });
  const caCertificate = readFileSync(caFile, "utf8");
  const mails: { text: string; isEncrypted: boolean; clientName: string }[] = [];
  const server = new SMTPServer({
    key: readFileSync(keyFile),
    cert: caCertificate,
    secure: tls === "implicit",
    disabledCommands: tls === "none" ? ["STARTTLS"] : [],
    disableReverseLookup: true,
    onAuth: ({ username, password }, _, done) =>
      username === "ops" && password === mailPassword
        ? done(null, { user: username })
        : done(new Error(`${password} is wrong`)),
    onData: async (stream, { secure, hostNameAppearsAs }, done) => {
      // Joins the soft line breaks of quoted-printable.
      mails.push({
        text: (await text(stream)).replaceAll("=\r\n", ""),
        isEncrypted: secure,
        clientName: hostNameAppearsAs,
      });
      done();
    },
  });
  // Clients that distrust the certificate break off the handshake.
  server.on("error", () => undefined);
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.teardown(() => server.close());
  const { port } = server.server.address() as AddressInfo;
  const url = `${tls === "implicit" ? "smtps" : "smtp"}://127.0.0.1:${port}`;
  return { url, mails, caFile, caCertificate };
}
