import { useState } from "preact/hooks";
import type { DoctorNode, DoctorView } from "../../../api/contract/index.ts";
import { latencyText, mergedFindings, namesText, sizeText, unknown } from "../../model/index.ts";
import { seldomMs, useAnswer } from "../hooks.ts";
import { Answered, Icon, Link, Section } from "../parts/bits.tsx";
import { Heading } from "../parts/heading.tsx";
import { Table } from "../parts/table.tsx";

/** The doctor screen. Opening it checks all nodes and the links between them. */
export function Doctor() {
  const [round, setRound] = useState(0);
  return (
    <>
      <Heading above={[["Nodes", { kind: "machines" }]]} title="Doctor">
        <button type="button" class="button" onClick={() => setRound(round + 1)}>
          Run again
        </button>
      </Heading>
      <Examination key={round} />
    </>
  );
}

function Examination() {
  const answer = useAnswer((client, signal) => client.call("doctor", { signal }), [], seldomMs);
  return (
    <Answered answer={answer}>
      {(view) => (
        <div class="column">
          <ul class="alerts findings">
            {mergedFindings(
              view.findings,
              view.nodes.map(({ name }) => name),
            ).map(({ severity, message, remedy, alsoOn }) => (
              <li key={message}>
                <Icon name={severity === "problem" ? "broken" : "warning"} />
                <div>
                  <p>{message}</p>
                  <p class="remedy">{remedy}</p>
                  {alsoOn.length > 0 && <p>Also on {namesText(alsoOn)}.</p>}
                </div>
              </li>
            ))}
            {view.findings.length === 0 && (
              <li>
                <Icon name="good" /> No problems found.
              </li>
            )}
          </ul>
          <Section title="Nodes">
            <Examined nodes={view.nodes} />
          </Section>
          <Section title="Round-trip times between nodes">
            <Links view={view} />
          </Section>
        </div>
      )}
    </Answered>
  );
}

function Examined({ nodes }: { readonly nodes: readonly DoctorNode[] }) {
  const ahead = (ms: number | null) => (ms === null ? unknown : `${Math.round(ms)}ms`);
  return (
    <Table
      label="Checked nodes"
      rows={nodes.map((node) => ({ ...node, id: node.name }))}
      columns={[
        {
          ...{ title: "Name", class: "short" },
          cell: ({ name }) => <Link to={{ kind: "machine", name }}>{name}</Link>,
        },
        {
          title: "Engine",
          cell: ({ error, engine }) =>
            error === null && engine ? engine : <span class="broken">no response</span>,
        },
        { title: "Version", class: "short medium", cell: ({ version }) => version || unknown },
        { title: "Discovery", class: "short medium", cell: ({ names }) => names?.way ?? unknown },
        { title: "Disk sync", class: "short numeric", cell: (it) => latencyText(it.diskSyncMs) },
        {
          title: "Disk free",
          class: "short numeric medium",
          cell: (it) => sizeText(it.diskFreeBytes),
        },
        {
          title: "Clock offset",
          class: "short numeric medium",
          cell: (it) => ahead(it.clockAheadMs),
        },
      ]}
    />
  );
}

function Links({ view: { nodes, links } }: { readonly view: DoctorView }) {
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
                    {link?.isUp === false ? "down" : latencyText(link?.roundTripMs)}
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
