/** Converts the faults in a cluster's event log into the events of a timeline, which `ringlet bench` can play. */
import type { TimedEvent } from '../simulator/internal.ts';
import { type Fault, formatFault } from './fault.ts';

/** The time of the first fault, so that a replay has some load before it. */
const START_MS = 1000;

export class FaultTimeline {
  private firstMs: number | null = null;
  /** The nodes that a fault has stopped. Other nodes start when the cluster opens, or when they join. */
  private readonly stopped = new Set<string>();

  /** Returns the lines for the next event of the log, such as `1.25s kill b`. There may be none. */
  linesOf(event: TimedEvent): string[] {
    return this.faultsOf(event).map((fault) => {
      this.firstMs ??= event.atMs;
      return `${Math.round(Math.max(0, START_MS + event.atMs - this.firstMs)) / 1000}s ${formatFault(fault)}`;
    });
  }

  private faultsOf(event: TimedEvent): Fault[] {
    switch (event.type) {
      case 'down':
      case 'wipe':
        if (event.type === 'down' && event.reason !== 'killed') return [];
        this.stopped.add(event.node);
        return [{ type: event.type === 'down' ? 'kill' : 'wipe', names: [event.node] }];
      case 'up':
        return this.stopped.delete(event.node) ? [{ type: 'restart', names: [event.node] }] : [];
      case 'pause':
      case 'resume':
        return [{ type: event.type === 'pause' ? 'freeze' : 'thaw', names: [event.node] }];
      case 'slow-disk':
        return [{ type: 'slow-disk', names: [event.node], ms: event.ms }];
      case 'skew-clock':
        return [{ type: 'skew', names: [event.node], ms: Math.round(event.ms) }];
      case 'partition':
        return event.groups.length === 0 ? [] : [{ type: 'partition', groups: event.groups }];
      case 'heal':
        return [{ type: 'heal' }];
      case 'set-link':
      case 'reset-link': {
        const isSet = Object.keys(event.settings ?? {}).length > 0;
        const settings = isSet ? event.settings! : { loss: 0 };
        return event.links.map(({ from, to }) => ({
          type: 'link',
          from: [from],
          to: [to],
          settings,
        }));
      }
      case 'block':
      case 'unblock': {
        const { type } = event;
        return event.links.map(({ from, to }) => ({ type, from: [from], to: [to] }));
      }
      default:
        return [];
    }
  }
}
