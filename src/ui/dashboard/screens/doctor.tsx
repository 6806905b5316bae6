import { useState } from "preact/hooks";
import type { Advice, DoctorNode, DoctorView } from "../../../api/contract/index.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import {
  formatLatencyCell,
  formatSizeCell,
  formatSortedNames,
  mergeFindings,
  missingValue,
} from "../../model/index.ts";
import { Heading } from "../components/heading.tsx";
import { Age, Icon, Link, PolledResult, Prose, Section, Time } from "../components/primitives.tsx";
import { Table } from "../components/table.tsx";
import { useDashboard } from "../context.ts";
import { rarePollMs, usePolled } from "../hooks.ts";

/** The doctor screen. Opening it checks all nodes and the links between them. */
export function DoctorScreen() {
  const [round, setRound] = useState(0);
  return (
    <>
      <Heading breadcrumbs={[["Nodes", { kind: "nodes" }]]} title="Doctor">
        <button type="button" class="button" onClick={() => setRound(round + 1)}>
          Run again
        </button>
      </Heading>
      <DoctorResults key={round} />
    </>
  );
}

function DoctorResults() {
  const { live } = useDashboard();
  const result = usePolled(
    async (client, signal) => {
      const view = await client.call("doctor", { signal });
      return { view, ranAt: formatIsoTime(live.now()) };
    },
    [],
    rarePollMs,
  );
  return (
    <PolledResult result={result}>
      {({ view, ranAt }) => (
        <div class="column">
          <p class="quiet ran">
            Ran at <Time of={ranAt} />, <Age since={ranAt} /> ago.
          </p>
          <ul class="alerts findings">
            {mergeFindings(
              view.findings,
              view.nodes.map(({ name }) => name),
            ).map((finding) => (
              <Finding key={finding.message} {...finding} />
            ))}
            {view.findings.length === 0 && (
              <li>
                <Icon name="good" /> The nodes and links work.
              </li>
            )}
          </ul>
          <Checklist advice={view.advice} />
          <Section title="Nodes">
            <CheckedNodes nodes={view.nodes} />
          </Section>
          <Section title="Round-trip times between nodes">
            <LinkMatrix view={view} />
          </Section>
        </div>
      )}
    </PolledResult>
  );
}

function Checklist({ advice }: { readonly advice: readonly Advice[] }) {
  if (advice.length === 0) return null;
  return (
    <Section title="Open items of the production checklist">
      <ul class="alerts findings">
        {advice.map((item) => (
          <Finding key={item.message} {...item} />
        ))}
      </ul>
    </Section>
  );
}

type FindingProps = Pick<Advice, "message" | "remedy"> & {
  readonly severity?: string;
  readonly alsoOn?: readonly string[];
};

function Finding({ severity, message, remedy, alsoOn = [] }: FindingProps) {
  return (
    <li>
      <Icon name={severity === "problem" ? "broken" : "warning"} />
      <div>
        <p>
          <Prose text={message} />
        </p>
        <p class="remedy">
          <Prose text={remedy} />
        </p>
        {alsoOn.length > 0 && <p>Also on {formatSortedNames(alsoOn)}.</p>}
      </div>
    </li>
  );
}

function CheckedNodes({ nodes }: { readonly nodes: readonly DoctorNode[] }) {
  const formatOffset = (ms: number | null) => (ms === null ? missingValue : `${Math.round(ms)}ms`);
  return (
    <Table
      label="Checked nodes"
      rows={nodes.map((node) => ({ ...node, id: node.name }))}
      columns={[
        {
          title: "Name",
          class: "name node",
          nameOf: ({ name }) => name,
          cell: ({ name }) => <Link to={{ kind: "node", name }}>{name}</Link>,
        },
        {
          title: "Engine",
          cell: ({ error, engine }) =>
            error === null && engine ? engine : <span class="broken">no response</span>,
        },
        { title: "Version", class: "short medium", cell: ({ version }) => version || missingValue },
        {
          title: "Discovery",
          class: "short medium",
          cell: ({ names }) => names?.way ?? missingValue,
        },
        {
          title: "Disk sync",
          class: "short numeric",
          cell: (it) => formatLatencyCell(it.diskSyncMs),
        },
        {
          title: "Disk free",
          class: "short numeric medium",
          cell: (it) => formatSizeCell(it.diskFreeBytes),
        },
        {
          title: "Clock offset",
          class: "short numeric medium",
          cell: (it) => formatOffset(it.clockAheadMs),
        },
      ]}
    />
  );
}

function LinkMatrix({ view: { nodes, links } }: { readonly view: DoctorView }) {
  const byEnds = new Map(links.map((link) => [`${link.from} ${link.to}`, link]));
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: scrollable by keyboard
    <section class="matrix" aria-label="Links" tabIndex={0}>
      <table>
        <thead>
          <tr>
            <th scope="col">From</th>
            {nodes.map(({ name }) => (
              <th key={name} scope="col">
                {name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {nodes.map(({ name: from }) => (
            <tr key={from}>
              <th scope="row">{from}</th>
              {nodes.map(({ name: to }) => {
                const link = byEnds.get(`${from} ${to}`);
                return (
                  <td key={to} class={link?.isUp === false ? "broken" : undefined}>
                    {link?.isUp === false ? "down" : formatLatencyCell(link?.roundTripMs)}
                  </td>
                );
              })}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}
