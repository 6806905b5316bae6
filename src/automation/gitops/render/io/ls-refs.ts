// Lists refs over HTTPS with one request of Git's protocol version 2; see gitprotocol-v2(5).

import { Agent } from "node:https";
import { withTimeout } from "../../../../lib/async.ts";
import type { Abortable } from "../../../../lib/index.ts";
import { sendHttpRequest } from "../../../../lib/io/http-request.ts";
import { systemClock } from "../../../../lib/io/system.ts";
import type { Remote, RemoteRefs } from "../rendered.ts";
import { encodeBasicCredential } from "./git-environment.ts";

const timeoutMs = 5_000;
/** The repositories of one server share connections, since a handshake costs more than a poll. */
const agent = new Agent({ keepAlive: true, timeout: timeoutMs });
const encodeLine = (text: string) => `${(text.length + 5).toString(16).padStart(4, "0")}${text}\n`;
const parameters = [
  "peel",
  "symrefs",
  "ref-prefix HEAD",
  "ref-prefix refs/heads/",
  "ref-prefix refs/tags/",
];
const body = `${encodeLine("command=ls-refs")}0001${parameters.map(encodeLine).join("")}0000`;
const refLine =
  /^[\da-f]{4}([\da-f]{40}) (\S+)(?: symref-target:(\S+))?(?: peeled:([\da-f]{40}))?$/;

/**
 * Makes a poll cheap: `git ls-remote` starts three processes, and loads all CA certificates each
 * time. Returns undefined for anything but a complete listing, and leaves that case to `git`.
 */
export async function requestRefs(
  remote: Remote,
  options: Abortable,
): Promise<RemoteRefs | undefined> {
  const credential = encodeBasicCredential(remote);
  const headers = {
    "content-type": "application/x-git-upload-pack-request",
    accept: "application/x-git-upload-pack-result",
    "git-protocol": "version=2",
    ...(credential && { authorization: `Basic ${credential}` }),
  };
  const url = `${remote.url.replace(/\/$/, "")}/git-upload-pack`;
  const response = await withTimeout(systemClock, { ...options, timeoutMs }, (signal) =>
    sendHttpRequest(url, { headers, body, ca: remote.caCertificate, agent, signal }),
  ).catch(() => undefined);
  if (response?.status !== 200 || !response.text.endsWith("\n0000")) return undefined;
  const commits = new Map<string, string>();
  let defaultBranch: string | undefined;
  for (const line of response.text.split("\n").slice(0, -1)) {
    const [, objectId, name, target, peeled] = refLine.exec(line) ?? [];
    if (objectId === undefined || name === undefined) return undefined;
    if (name === "HEAD") defaultBranch = target;
    else commits.set(name, peeled ?? objectId);
  }
  return { commits, defaultBranch };
}
