// Checks a chart's archive before Helm unpacks it in memory. Nothing is extracted to disk.

import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { createGunzip } from "node:zlib";
import { extract } from "tar-stream";
import { parseBoundedYaml } from "../../../../compose/load/yaml-limits.ts";
import { ExpansionBudget } from "../../../../lib/expansion-budget.ts";
import type { Abortable } from "../../../../lib/index.ts";
import { readBounded } from "../../../../lib/io/bounded-stream.ts";
import { formatBytes } from "../../../../lib/units.ts";
import { RenderError } from "../../render/rendered.ts";
import { maxArchiveBytes, maxUnpackedBytes, type RemoteChart } from "../remote-chart.ts";
import { bareVersion } from "../repository-index.ts";

/** Shared by all charts of a source. */
export type UnpackBudget = Abortable & { readonly unpacked: ExpansionBudget };

export function createUnpackBudget(
  { signal }: Abortable,
  maxBytes = maxUnpackedBytes,
): UnpackBudget {
  const unpacked = new ExpansionBudget(
    { length: maxBytes },
    (limit) => new Error(`the charts exceed ${limit}`),
  );
  return { signal, unpacked };
}

const maxMetadataBytes = 256 * 1024;

/** @throws unless it is the requested chart, and fits the budget. The message is a sentence fragment. */
export async function inspectArchive(
  archive: Buffer,
  chart: RemoteChart,
  budget: UnpackBudget,
): Promise<void> {
  const { name, version } = await readMetadata(archive, budget).catch((cause: unknown) => {
    if (!budget.unpacked.isExceeded)
      throw new Error("the file is not a chart's archive. Check the repository's URL.", { cause });
    throw new RenderError(
      "too_large",
      `the source's charts exceed the limit of ${formatBytes(maxUnpackedBytes)} when unpacked. Use smaller charts, or split the source.`,
    );
  });
  // Helm would silently ignore the dependency's alias, and with it its values.
  if (name !== chart.name || bareVersion(String(version)) !== bareVersion(chart.version))
    throw new Error(
      "the archive holds another chart or version. Tell its publisher, or choose another version.",
    );
}

async function readMetadata(archive: Buffer, budget: UnpackBudget) {
  const { metadata, subcharts } = await scan(archive, budget);
  for (let next = subcharts.pop(); next !== undefined; next = subcharts.pop())
    subcharts.push(...(await scan(next, budget)).subcharts);
  const { name, version } = Object(parseBoundedYaml(metadata, { schema: "failsafe" }));
  return { name, version };
}

async function scan(archive: Buffer, budget: UnpackBudget) {
  const entries = extract();
  let metadata = "";
  const subcharts: Buffer[] = [];
  async function* count(chunks: AsyncIterable<Buffer>) {
    for await (const chunk of chunks) {
      budget.unpacked.spend({ length: chunk.length });
      yield chunk;
    }
  }
  async function collect() {
    for await (const entry of entries) {
      const { name } = entry.header;
      if (/^[^/]+\/Chart\.yaml$/.test(name))
        metadata = (await readBounded(Readable.from(entry), maxMetadataBytes)).toString();
      else if (/\/charts\/[^/._][^/]*\.tgz$/.test(name))
        subcharts.push(await readBounded(Readable.from(entry), maxArchiveBytes));
      else entry.resume();
    }
  }
  const { signal } = budget;
  await Promise.all([
    pipeline(Readable.from(archive), createGunzip(), count, entries, { signal }),
    collect(),
  ]);
  return { metadata, subcharts };
}
