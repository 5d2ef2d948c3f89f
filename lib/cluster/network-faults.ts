/** `cluster.network.faults`: describes the active network faults in terms of node IDs. */
import type { ActorAddress } from '../core/base/address.ts';
import {
  defaultLinkSettings,
  hasEffect,
  type LinkSettings,
  type NetworkCommand,
  type RuleVerdict,
} from '../core/network/rules.ts';
import type { NodeNames } from './node-names.ts';

/** An active network fault, as `cluster.network.faults` reports it. */
export type NetworkFault =
  | {
      readonly type: 'partition';
      /** The groups of nodes that cannot reach each other. Every node is in exactly one group. */
      readonly groups: readonly (readonly string[])[];
    }
  | {
      readonly type: 'default';
      /** The settings of all links that have none of their own. Default values are omitted. */
      readonly settings: Partial<LinkSettings>;
    }
  | {
      readonly type: 'link';
      /** The id of the sending node. */
      readonly from: string;
      /** The id of the receiving node. */
      readonly to: string;
      /** The link's own settings. Default values are omitted. */
      readonly settings: Partial<LinkSettings>;
    }
  | {
      readonly type: 'block' | 'hold';
      /** The id of the sending node. */
      readonly from: string;
      /** The id of the receiving node. */
      readonly to: string;
    }
  | {
      readonly type: 'rule';
      /** The rule's name. */
      readonly id: string;
      /** What the rule does with matching messages. */
      readonly verdict: RuleVerdict;
    };

/**
 * Converts the commands that recreate a network's faults to their public form. Nodes that have left
 * the cluster are omitted.
 */
export function describeFaults(
  commands: readonly NetworkCommand[],
  names: NodeNames,
): NetworkFault[] {
  const { ids } = names;
  const linksOf = (sources: readonly ActorAddress[], targets: readonly ActorAddress[]) =>
    linksBetween(sources, targets, names);
  return commands.flatMap((command): NetworkFault[] => {
    switch (command.type) {
      case 'partition': {
        const listed = command.groups.map((group) => idsOf(group, names));
        const others = ids.filter((id) => !listed.some((group) => group.includes(id)));
        const groups = [...listed, others].filter((group) => group.length > 0);
        return groups.length > 1 ? [{ type: 'partition', groups }] : [];
      }
      case 'set-default':
        return [{ type: 'default', settings: withoutDefaults(command.settings) }];
      case 'set-link': {
        // Settings without an effect matter only as an exception to the default settings.
        if (!hasEffect(command.settings) && commands[0]?.type !== 'set-default') return [];
        const settings = withoutDefaults(command.settings);
        const links = linksOf([command.source], [command.target]);
        return links.map((link) => ({ type: 'link', ...link, settings }));
      }
      case 'block':
        return linksOf(command.sources, command.targets).map((link) => ({
          type: 'block',
          ...link,
        }));
      case 'hold':
        return linksOf([command.source], [command.target]).map((link) => ({
          type: 'hold',
          ...link,
        }));
      case 'rule':
        return [{ type: 'rule', id: command.id, verdict: command.rule.verdict }];
      default:
        return [];
    }
  });
}

function idsOf(addresses: readonly ActorAddress[], names: NodeNames): string[] {
  const { ids } = names;
  return addresses.map((address) => names.idOf(address)).filter((id) => ids.includes(id));
}

/** Returns the links from each source to each other target. */
export function linksBetween(
  sources: readonly ActorAddress[],
  targets: readonly ActorAddress[],
  names: NodeNames,
): { readonly from: string; readonly to: string }[] {
  const ends = idsOf(targets, names);
  return idsOf(sources, names).flatMap((from) =>
    ends.flatMap((to) => (to === from ? [] : [{ from, to }])),
  );
}

export function withoutDefaults(settings: LinkSettings): Partial<LinkSettings> {
  return Object.fromEntries(
    Object.entries(settings).filter(
      ([name, value]) => value !== defaultLinkSettings[name as keyof LinkSettings],
    ),
  );
}
