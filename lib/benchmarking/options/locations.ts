/** The places of a benchmark's clients, which `--location` chooses. */
import { zonesOf } from '../../core/config/zones.ts';
import type { ClusterConfig } from '../../index.ts';

/** The values of `--location` that are not a zone or a node. */
export const ALL_ZONES = 'all';
export const NO_LOCATION = 'none';

export function hasSeveralZones({ nodes }: Pick<ClusterConfig, 'nodes'>): boolean {
  return zonesOf(nodes).size > 1;
}

/** Returns true if a run on this cluster has clients in every zone. */
export function usesAllZones(
  { location }: { readonly location: string },
  config: Pick<ClusterConfig, 'nodes'>,
): boolean {
  return location === ALL_ZONES && hasSeveralZones(config);
}
