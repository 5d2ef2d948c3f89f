/** Converts the faults in a cluster's event log into the events of a timeline, which `ringlet bench` can play. */
import type { TimedEvent } from '../../sim/internal.ts';

/** The time of the first fault, so that a replay has some load before it. */
const START_MS = 1000;

export class FaultTimeline {
  private firstMs: number | null = null;
  /** The nodes that a fault has stopped. Other nodes start when the cluster opens, or when they join. */
  private readonly stopped = new Set<string>();

  /** Returns the lines for the next event of the log, such as `1.25s kill b`. There may be none. */
  linesOf(event: TimedEvent): string[] {
    return this.commandsOf(event).map((command) => {
      this.firstMs ??= event.atMs;
      return `${Math.round(Math.max(0, START_MS + event.atMs - this.firstMs)) / 1000}s ${command}`;
    });
  }

  private commandsOf(event: TimedEvent): string[] {
    switch (event.type) {
      case 'down':
      case 'wipe':
        if (event.type === 'down' && event.reason !== 'killed') return [];
        this.stopped.add(event.node);
        return [`${event.type === 'down' ? 'kill' : 'wipe'} ${event.node}`];
      case 'up':
        return this.stopped.delete(event.node) ? [`restart ${event.node}`] : [];
      case 'pause':
      case 'resume':
        return [`${event.type === 'pause' ? 'freeze' : 'thaw'} ${event.node}`];
      case 'slow-disk':
        return [`slow-disk ${event.node} ${event.ms}ms`];
      case 'partition':
        return event.groups.length === 0 ? [] : [`partition ${event.groups.join('|')}`];
      case 'heal':
        return ['heal'];
      case 'set-link':
      case 'reset-link':
      case 'block':
      case 'unblock': {
        const { settings = { loss: Number(event.type === 'block') } } = event;
        const text =
          Object.entries(settings)
            .map((pair) => pair.join('='))
            .join(' ') || 'loss=0';
        return event.links.map(({ from, to }) => `link ${from} ${to} ${text}`);
      }
      default:
        return [];
    }
  }
}
