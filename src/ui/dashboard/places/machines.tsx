// The node list screen, and the detail screen of one node.

import type { LiveNode, NodeDetail } from "../../../api/contract/index.ts";
import { pluralize } from "../../../lib/index.ts";
import {
  coresText,
  isMachineTroubled,
  machineState,
  type Place,
  searched,
  sizeText,
  tasksText,
} from "../../model/index.ts";
import { useAnswer, useLive, useSettled } from "../hooks.ts";
import { usePage } from "../page.ts";
import { Needs } from "../parts/attention.tsx";
import { Answered, Facts, Link, Said, Section, Time } from "../parts/bits.tsx";
import { Charts, machineCharts } from "../parts/figure-charts.tsx";
import { Actions, Gone, Heading } from "../parts/heading.tsx";
import { Lately } from "../parts/lately.tsx";
import { labelsText, MachineTable } from "../parts/machine-table.tsx";
import { ListTools, narrowed } from "../parts/table.tsx";
import { ChosenLogs, TaskTable } from "../parts/task-table.tsx";

/** Each charted node costs a request every ten seconds. */
const mostCharted = 6;

export function Machines() {
  const { live, figures, screen, seesAll } = usePage();
  const { mirror } = live;
  useLive(() => [mirror.nodes.all, mirror.attention.all]);
  const nodes = narrowed(mirror.nodes.all, screen.get(), {
    textOf: (node) => searched.machine(node, mirror),
    isTroubled: (node) => isMachineTroubled(node, mirror),
    figuresOf: ({ name }) => figures.get().of(`node/${name}`),
  });
  const charted = nodes.filter(({ status }) => status === "ready");
  const { leader, quorum } = mirror.cluster ?? {};
  return (
    <>
      <Heading
        title="Nodes"
        line={
          <>
            <span>{pluralize(mirror.nodes.all.length, "node")}</span>
            <span>
              {quorum?.votersAlive} of {quorum?.voters} voters reachable
            </span>
            <span>{leader ? `leader ${leader}` : "no leader"}</span>
          </>
        }
      >
        <ListTools>
          {seesAll && (
            <Link to={{ kind: "doctor" }} class="button">
              Doctor
            </Link>
          )}
        </ListTools>
      </Heading>
      <Needs all={mirror.attention.all.filter(({ namespace }) => namespace === null)} />
      <MachineTable nodes={nodes} />
      {charted.length <= mostCharted && (
        <div class="multiples">
          {charted.map((node) => (
            <Section key={node.id} title={node.name}>
              <Charts object={`node/${node.name}`} charts={machineCharts(node)} />
            </Section>
          ))}
        </div>
      )}
    </>
  );
}

export function Machine({
  place,
}: {
  readonly place: Extract<Place, { readonly kind: "machine" }>;
}) {
  const { mirror } = usePage().live;
  const { name } = place;
  const object = `node/${name}`;
  const [node, needs, tasks] = useLive(() => [
    mirror.nodeNamed(name),
    mirror.attentionOf(object),
    mirror.tasksOn(name),
  ]);
  const detail = useAnswer(
    (client, signal) => client.call("getNode", { params: { node: name }, signal }),
    [useSettled(node)],
    10_000,
  );
  if (node === undefined) return <Gone what={`node ${name}`} among={{ kind: "machines" }} />;
  const state = machineState(node, mirror);
  const pending = detail?.value?.pending ?? [];
  return (
    <>
      <Heading
        above={[["Nodes", { kind: "machines" }]]}
        title={name}
        line={
          <>
            <span>
              <i class={`dot ${state.tone}`} />
              <Said phrase={state} />
            </span>
            <span>{node.role}</span>
            <span>{tasksText(tasks, 0)}</span>
            <code>{node.address}</code>
          </>
        }
      >
        <Actions of={place} />
      </Heading>
      <Needs all={needs} />
      {node.status === "ready" && <Charts object={object} charts={machineCharts(node)} />}
      <div class="columns">
        <div class="column">
          {pending.length > 0 && (
            <Section title="Why the drain is not finished">
              {pending.map((sentence) => (
                <p key={sentence}>{sentence}</p>
              ))}
            </Section>
          )}
          <Section
            title="Tasks"
            beside={
              <ListTools>
                <ChosenLogs />
              </ListTools>
            }
          >
            <TaskTable tasks={tasks} of="machine" />
          </Section>
        </div>
        <div class="column">
          <Section title="Details">
            <Answered answer={detail}>{(it) => <Details node={node} detail={it} />}</Answered>
          </Section>
          <Lately object={object} isOwn={(event) => event.object === object} />
        </div>
      </div>
    </>
  );
}

function Details({ node, detail }: { readonly node: LiveNode; readonly detail: NodeDetail }) {
  const { cpu, memory } = node;
  const { disk, lastSeenAt } = detail;
  return (
    <Facts
      of={[
        ["CPUs", `${coresText(cpu.capacityMillis)}, ${coresText(cpu.reservedMillis)} reserved`],
        ["Memory", `${sizeText(memory.capacityBytes)}, ${sizeText(memory.reservedBytes)} reserved`],
        ["Disk", disk && `${sizeText(disk.capacityBytes)}, ${sizeText(disk.usedBytes)} used`],
        ["Labels", labelsText(node)],
        ["Version", node.version],
        ["Runtime", [detail.runtime, detail.platform].filter(Boolean).join(", ")],
        ["Replicates from", detail.feeder],
        ["Connectivity", detail.isDialOutOnly && "outbound connections only"],
        ["In this state since", node.status !== "ready" && lastSeenAt && <Time of={lastSeenAt} />],
        ["Joined", <Time key="joined" of={detail.admittedAt} />],
      ]}
    />
  );
}
