/** Describes where the web UI's client is, and how that affects the request charts. */
import { type ClientLocation, nameNodes } from './topology.ts';
import type { ClusterView, NodeView } from './view.ts';

type ClientView = Pick<ClusterView, 'client' | 'zones' | 'sides' | 'zoneLatencyMs'> & {
  readonly nodes: readonly Pick<NodeView, 'id' | 'state'>[];
};

/** Returns a phrase such as `in zone-1` or `at node a`. */
export function describeLocation({ name, isNode }: ClientLocation): string {
  return isNode ? `at node ${name}` : `in ${name}`;
}

/** Returns the caption of the charts. It is empty if a location would make no difference. */
export function describeClient(view: ClientView): string {
  const { client, zones, sides, nodes } = view;
  if (client === undefined) {
    if (zones.length === 0 && sides.length === 0) return '';
    const reach = sides.length > 0 ? 'every side of the partition' : 'every zone without delay';
    return `The client has no location, so it reaches ${reach}.${explainFallbacks(view)}`;
  }
  if (client.nodes.length === 0) {
    return `The client's location, ${client.name}, is no longer in the cluster.`;
  }
  const start = `The client is ${describeLocation(client)}`;
  const running = nodes.filter(({ id, state }) => state === 'running' && client.nodes.includes(id));
  if (running.length === 0) {
    return `${start}, ${client.isNode ? 'which is not running' : 'where no node is running'}.`;
  }
  const unreachable = sides.filter((side) => !running.some(({ id }) => side.includes(id))).flat();
  const reach = unreachable.length > 0 ? ` and cannot reach ${nameNodes(unreachable, zones)}` : '';
  return `${start}${reach}.${explainFallbacks(view)}`;
}

/** Explains why successful requests can get faster when distant replicas are unreachable. */
function explainFallbacks({ zoneLatencyMs, sides, nodes }: ClientView): string {
  const hasOutage = sides.length > 0 || nodes.some(({ state }) => state !== 'running');
  return zoneLatencyMs > 0 && hasOutage
    ? ' Latency can drop while sloppy quorums use nearby fallback nodes.'
    : '';
}
