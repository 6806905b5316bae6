import { byName, firstService, isMachineTroubled, titleOf, totalsOf } from "../../model/index.ts";
import { useLive, usePaced } from "../hooks.ts";
import { usePage } from "../page.ts";
import { Needs } from "../parts/attention.tsx";
import { Command, Icon, Link, Section } from "../parts/bits.tsx";
import { BriefEvents, notable } from "../parts/event-list.tsx";
import { Charts, requestChart } from "../parts/figure-charts.tsx";
import { Heading } from "../parts/heading.tsx";
import { MachineTable } from "../parts/machine-table.tsx";
import { Room } from "../parts/room.tsx";
import { ServiceTable } from "../parts/service-table.tsx";
import { ListTools } from "../parts/table.tsx";

const mostMachines = 10;
const mostBusiest = 4;
const mostFailing = 3;

/** The overview screen: cluster health as the title, then alerts, services, nodes and events. */
export function Overview() {
  const [attention] = useLive(({ mirror }) => [mirror.attention.all]);
  return (
    <>
      <Answer />
      <Needs all={attention} />
      <div class="columns">
        <Services />
        <div class="column">
          <Machines />
          <Section title="Recent events" beside={<Link to={{ kind: "events" }}>All events</Link>}>
            <Room>
              <Newest />
            </Room>
          </Section>
        </div>
      </div>
    </>
  );
}

function Answer() {
  const { live, figures } = usePage();
  useLive(({ mirror }) => [mirror.services.all, mirror.nodes.all, mirror.attention.all]);
  const { text, tone } = titleOf(live, figures.get());
  const failing = [...figures.get().failing].slice(0, mostFailing);
  return (
    <Heading
      title={
        <>
          {tone !== "plain" && tone !== "quiet" && <Icon name={tone} />}
          {text}
        </>
      }
      line={
        <>
          {failing.map(([service, share]) => (
            <span key={service} class="alarm broken">
              <Link to={{ kind: "service", service }}>{service}</Link>: {share}
            </span>
          ))}
          {totalsOf(live.mirror).map(({ figure, what }) => (
            <span key={what} class="total">
              <b>{figure}</b> {what}
            </span>
          ))}
        </>
      }
    />
  );
}

function Services() {
  const [services] = useLive(({ mirror }) => [mirror.services.all]);
  if (services.length === 0) {
    return (
      <Section title="Services">
        <div class="first">
          <p>{firstService.text}</p>
          <Command text={firstService.command} />
        </div>
      </Section>
    );
  }
  return (
    <div class="column">
      <Section title="Services" beside={<ListTools />}>
        <ServiceTable services={services} />
      </Section>
      <Busiest />
    </div>
  );
}

function Machines() {
  const { mirror } = usePage().live;
  const [nodes] = useLive(() => [mirror.nodes.all]);
  if (nodes.length === 0) return null;
  // If not all nodes fit, those with problems are preferred. The order stays by name.
  const troubled = nodes.filter((node) => isMachineTroubled(node, mirror));
  const seated = new Set([...new Set([...troubled, ...nodes])].slice(0, mostMachines));
  const all = `All ${nodes.length > mostMachines ? nodes.length : "nodes"}`;
  return (
    <Section title="Nodes" beside={<Link to={{ kind: "machines" }}>{all}</Link>}>
      <MachineTable nodes={nodes.filter((node) => seated.has(node))} />
    </Section>
  );
}

function Newest() {
  return <BriefEvents events={usePaced(({ mirror }) => notable(mirror.events.all))} />;
}

/** Charts the busiest services, sorted by name so that the order is stable. */
function Busiest() {
  const { live, figures } = usePage();
  const busiest = live.mirror.services.all
    .map(({ id }) => ({ id, rate: figures.get().of(`service/${id}`)?.requestsPerSecond ?? 0 }))
    .filter(({ rate }) => rate > 0)
    .sort((a, b) => b.rate - a.rate)
    .slice(0, mostBusiest)
    .map(({ id }) => id)
    .sort(byName);
  if (busiest.length === 0) return null;
  return (
    <Section title="Busiest services, in requests per second">
      <div class="busiest">
        {busiest.map((id) => (
          <Charts key={id} object={`service/${id}`} charts={requestChart(id)} />
        ))}
      </div>
    </Section>
  );
}
