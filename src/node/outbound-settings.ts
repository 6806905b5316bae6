// Validates and applies the daemon's settings for connections that leave the cluster.

import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { z } from "zod";
import { quotesInput } from "../api/contract/validation-errors.ts";
import { CodedError, messageOf } from "../lib/index.ts";
import { configureOutbound } from "../lib/io/outbound.ts";
import { isBypassEntry } from "../lib/io/proxy-bypass.ts";
import { settingOff } from "../model/state/automation/setting-names.ts";

const bypassEntry = z.string().refine(isBypassEntry, {
  ...quotesInput,
  error: ({ input }) =>
    `--outbound-no-proxy: "${input}" is not a domain, address or network. Write a list such as example.com,10.0.0.0/8`,
});

export const outboundSchema = z.object({
  outboundProxy: z
    .string()
    .refine(
      (text) => text === settingOff || isProxyUrl(text),
      "--outbound-proxy: must be http[s]://[USER:PASSWORD@]HOST:PORT, with the login URL-encoded",
    )
    .optional(),
  outboundNoProxy: z.string().transform(splitBypassList).pipe(z.array(bypassEntry)).optional(),
  outboundCaFile: z
    .string()
    .startsWith("/", "--outbound-ca-file: must be the absolute path of a PEM file")
    .optional(),
});

/** Applies this node's own flags. @throws CodedError if the CA file is unusable. */
export function applyOutboundSettings(settings: z.infer<typeof outboundSchema>): Disposable {
  const { outboundProxy, outboundNoProxy: noProxy, outboundCaFile: caFile } = settings;
  const proxy = outboundProxy === settingOff ? undefined : outboundProxy;
  return configureOutbound({ proxy, noProxy, ca: caFile && readAuthorities(caFile) });
}

/** The port is required, because curl and Go have different defaults. */
function isProxyUrl(text: string): boolean {
  const pattern = /^https?:\/\/(?:(?:[\w.~!$&'()*+,;=:-]|%[\da-fA-F]{2})+@)?[\w.:[\]-]+:\d+\/?$/;
  return pattern.test(text) && URL.canParse(text);
}

/** Programs disagree on a leading `.` or `*.`, but all match subdomains without one. */
function splitBypassList(text: string): string[] {
  const entries = text.toLowerCase().match(/[^\s,]+/g) ?? [];
  return entries.map((entry) => entry.replace(/^\*?\./, ""));
}

export function readAuthorities(path: string): string {
  try {
    const blocks = readFileSync(path, "utf8").match(
      /-----BEGIN CERTIFICATE-----[^-]*(?:-----END CERTIFICATE-----)?/g,
    );
    if (blocks === null) throw new Error("it has no certificate");
    return blocks.map((block) => new X509Certificate(block).toString()).join("");
  } catch (cause) {
    throw new CodedError(
      "usage",
      `--outbound-ca-file: cannot use ${path}: ${messageOf(cause)}. Give a file with PEM certificates.`,
      { cause },
    );
  }
}
