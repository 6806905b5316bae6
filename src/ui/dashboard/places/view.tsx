// Renders the screen for a route.

import type { Place } from "../../model/index.ts";
import { Doctor } from "./doctor.tsx";
import { Events } from "./events.tsx";
import { History } from "./history.tsx";
import { Services, Tasks, Waiting } from "./lists.tsx";
import { Logs } from "./logs.tsx";
import { Machine, Machines } from "./machines.tsx";
import { Namespaces } from "./namespaces.tsx";
import { Overview } from "./overview.tsx";
import { ServiceFrame, ServiceNow } from "./service.tsx";
import { Task } from "./task.tsx";
import { Why, WhyThen } from "./why.tsx";

export function View({ place }: { readonly place: Place }) {
  switch (place.kind) {
    case "overview":
      return <Overview />;
    case "namespaces":
      return <Namespaces />;
    case "services":
      return <Services namespace={place.namespace} />;
    case "tasks":
      return <Tasks namespace={place.namespace} />;
    case "service":
      return <ServiceFrame place={place}>{(it) => <ServiceNow service={it} />}</ServiceFrame>;
    case "history":
      return <ServiceFrame place={place}>{(it) => <History service={it} />}</ServiceFrame>;
    case "why":
      if (place.at !== undefined) return <WhyThen service={place.service} at={place.at} />;
      return (
        <ServiceFrame place={place}>{(it) => <Why service={it} task={place.task} />}</ServiceFrame>
      );
    case "task":
      return <Task place={place} />;
    case "machines":
      return <Machines />;
    case "machine":
      return <Machine place={place} />;
    case "events":
      return <Events object={place.object} />;
    case "logs":
      return <Logs place={place} />;
    case "waiting":
      return <Waiting />;
    case "doctor":
      return <Doctor />;
  }
}
