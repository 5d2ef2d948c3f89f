/** Describes the injection or removal of a fault in terms of node IDs, for the web UI's event log. */
import type { ActorAddress } from '../core/base/address.ts';
import type { LinkSettings, RuleVerdict } from '../core/network/rules.ts';
import { kindName } from '../core/protocol/messages.ts';
import type { HostFault } from '../core/runtime/host.ts';
import { describeFaults, linksBetween, withoutDefaults } from './network-faults.ts';
import type { NodeNames } from './node-names.ts';

/** For internal use. A fault was injected or removed. Kills and restarts are `ClusterEvent`s. */
export type FaultEvent =
  | {
      readonly type: 'wipe' | 'corrupt' | 'repaired' | 'records-lost' | 'pause' | 'resume';
      readonly node: string;
    }
  | { readonly type: 'skew-clock' | 'slow-disk'; readonly node: string; readonly ms: number }
  /** The groups are empty if the network is no longer partitioned. */
  | { readonly type: 'partition'; readonly groups: readonly (readonly string[])[] }
  | {
      readonly type: 'set-link' | 'reset-link' | 'block' | 'unblock' | 'hold' | 'release';
      readonly links: readonly { readonly from: string; readonly to: string }[];
      readonly settings?: Partial<LinkSettings>;
    }
  | { readonly type: 'set-default'; readonly settings: Partial<LinkSettings> }
  | {
      readonly type: 'rule';
      readonly id: string;
      readonly from: readonly string[] | undefined;
      readonly to: readonly string[] | undefined;
      readonly kinds: readonly string[] | undefined;
      readonly verdict: RuleVerdict;
      readonly probability: number;
    }
  | { readonly type: 'remove-rule'; readonly id: string }
  | { readonly type: 'reset-default' | 'heal' }
  /** Another process has become the host, so no injected fault remains. */
  | { readonly type: 'failover' }
  | { readonly type: 'request-faults'; readonly description: string };

export function faultEventOf(fault: HostFault, names: NodeNames): FaultEvent {
  const idOf = (address: ActorAddress): string => names.idOf(address);
  if ('member' in fault) {
    const { member, ...rest } = fault;
    return { ...rest, node: idOf(member) };
  }
  switch (fault.type) {
    case 'partition': {
      const [active] = describeFaults([fault], names);
      return active?.type === 'partition' ? active : { type: 'partition', groups: [] };
    }
    case 'block':
    case 'unblock':
      return { type: fault.type, links: linksBetween(fault.sources, fault.targets, names) };
    case 'set-link':
    case 'reset-link':
    case 'hold':
    case 'release':
      return {
        type: fault.type,
        links: linksBetween([fault.source], [fault.target], names),
        ...('settings' in fault && { settings: withoutDefaults(fault.settings) }),
      };
    case 'set-default':
      return { type: fault.type, settings: withoutDefaults(fault.settings) };
    case 'rule': {
      const { sources, targets, kinds, ...effect } = fault.rule;
      const [from, to] = [sources?.map(idOf), targets?.map(idOf)];
      return { type: 'rule', id: fault.id, from, to, kinds: kinds?.map(kindName), ...effect };
    }
    default:
      return fault;
  }
}
