/**
 * The offline step of `ringlet recover` in the simulator. It follows the acceptance of a loss, once the
 * nodes have repaired what they can. From then on, maps must keep all their guarantees again.
 */
import { MapMetadata } from '../../recovery/map-metadata.ts';
import type { SharedRun } from '../checkers/checked-run.ts';
import type { MapSessions } from './map-sessions.ts';

/** Resets the indexes in all stores, restarts the cluster, and checks the map. All nodes must be up. */
export function finishRecovery({ world, model, sometimes }: SharedRun, maps: MapSessions): void {
  maps.exit();
  const stores = new Map(world.nodes.map((node) => [world.nameOf(node), world.store(node)]));
  const metadata = new MapMetadata(world.ring, stores);
  metadata.resetIndexes(() => true);
  metadata.restoreReservation();
  // No node runs a turn before it is restarted, so the stores were as good as closed.
  world.killProcess();
  for (const node of world.nodes) world.restart(node);
  model.recordRecovery();
  sometimes('maps: indexes are reset after a loss', true);
  maps.checkRecovered();
}
