/**
 * The REPL commands for fault injection, which kill and freeze nodes, slow down disks and disrupt the
 * network.
 */

import { shortList } from '../../core/base/short-list.ts';
import { done, type ReplCommand, type ReplCommands, type ReplTarget } from './command.ts';
import { topologyOf } from './node-selection.ts';
import { parseDiskDelay } from './parse.ts';
import { parseSettings } from './settings.ts';
import { formatDown } from './summaries.ts';

/**
 * Creates the commands `kill`, `restart`, `wipe`, `slow-disk`, `partition`, `isolate`, `heal` and
 * `link`.
 */
export function faultCommands(target: ReplTarget): ReplCommands {
  const { network, node } = target;
  const nodeCommand = (
    about: string,
    past: string,
    act: (id: string) => Promise<void>,
  ): ReplCommand => ({
    usage: 'NODES',
    about,
    async run(nodes) {
      const ids = topologyOf(target).select(nodes!);
      await applyToAll(ids, act);
      return done(`${shortList(ids)} ${past}`, `${ids.join(', ')} ${past}`);
    },
  });
  return {
    kill: nodeCommand('stop nodes abruptly, as in a crash', 'killed', (id) => node(id).kill()),
    restart: nodeCommand('restart nodes', 'restarted', (id) => node(id).restart()),
    wipe: nodeCommand('kill nodes and delete their files, as in a disk failure', 'wiped', (id) =>
      node(id).wipe(),
    ),
    'slow-disk': {
      usage: 'NODES DELAY',
      about: 'delay each fsync of the nodes, such as by 200ms; 0 removes the delay',
      async run(nodes, delay) {
        const ids = topologyOf(target).select(nodes!);
        const delayMs = parseDiskDelay(delay!);
        await applyToAll(ids, (id) => node(id).slowDisk(delayMs));
        const text =
          delayMs === 0
            ? [
                ids.length === 1
                  ? `The disk of ${ids[0]} runs at normal speed.`
                  : `The disks of ${shortList(ids)} run at normal speed.`,
              ]
            : [
                `Each fsync of ${shortList(ids)} now takes ${delayMs} ms longer. Use \`slow-disk ${nodes} 0\` to reset it.`,
              ];
        return { text, result: nodes === ids[0] ? { id: nodes, delayMs } : { ids, delayMs } };
      },
    },
    partition: {
      usage: 'a,b|c,d',
      about: 'partition the network into groups of nodes or zones that cannot reach each other',
      async run(text) {
        await network.partition(topologyOf(target).selectGroups(text!));
        return done('network partitioned', 'links cut');
      },
    },
    isolate: {
      usage: 'NODES',
      about: 'cut a group of nodes off from all others, in addition to any existing partition',
      async run(nodes) {
        const ids = topologyOf(target).selectIsolated(nodes!);
        const existing = (await network.faults()).find((fault) => fault.type === 'partition');
        const groups = existing?.groups ?? [target.nodeIds];
        const split = [
          ...groups.map((group) => group.filter((id) => ids.includes(id))),
          ...groups.map((group) => group.filter((id) => !ids.includes(id))),
        ].filter((group) => group.length > 0);
        // The last group is left implicit, so that nodes that join later belong to it.
        await network.partition(split.slice(0, -1));
        return done(`${shortList(ids)} isolated`, `${ids.join(', ')} isolated`);
      },
    },
    heal: {
      about: 'remove all network partitions and link faults',
      async run() {
        await network.heal();
        return done('network healed', 'links healed');
      },
    },
    link: {
      usage: 'FROM TO NAME=NUMBER …',
      about:
        'inject faults into the links from some nodes to others, in that direction only, such as latencyMs=40 jitterMs=10 loss=0.01',
      async run(from, to, text) {
        const links = topologyOf(target).selectLinks(from!, to!);
        const settings = parseSettings(text!);
        await applyToAll(links, (link) => network.link(...link).set(settings));
        return done(
          links.length === 1
            ? `The link from ${from} to ${to} now has ${text}. Use \`heal\` to reset it.`
            : `The ${links.length} links from ${from} to ${to} now have ${text}. Use \`heal\` to reset them.`,
          'set',
        );
      },
    },
  };
}

/**
 * Creates the commands `freeze` and `thaw`. They skip nodes that are down, and fail if all are down.
 * For compatibility, `pause NODES` and `resume NODES` do the same.
 */
export function freezeCommands(target: ReplTarget): Record<'freeze' | 'thaw', ReplCommand> {
  const command = (about: string, method: 'pause' | 'resume', past: string): ReplCommand => ({
    usage: 'NODES',
    about,
    async run(nodes) {
      const selected = topologyOf(target).select(nodes!);
      const up = selected.filter((id) => target.node(id).isUp);
      const ids = up.length > 0 ? up : selected;
      await applyToAll(ids, (id) => target.node(id)[method]());
      const result = `${ids.join(', ')} ${past}`;
      const skipped = selected.filter((id) => !ids.includes(id));
      return { text: [`${shortList(ids)} ${past}`, ...formatDown(skipped)], result };
    },
  });
  return {
    freeze: command('suspend nodes, as in a long GC pause', 'pause', 'paused'),
    thaw: command('let frozen nodes continue', 'resume', 'resumed'),
  };
}

/**
 * Applies a fault to all items concurrently, as when a zone fails. It throws the first error only
 * after all calls have finished, so that none overlaps the next command.
 */
async function applyToAll<T>(items: readonly T[], act: (item: T) => Promise<void>): Promise<void> {
  const outcomes = await Promise.allSettled(items.map(async (item) => act(item)));
  const failure = outcomes.find((outcome) => outcome.status === 'rejected');
  if (failure !== undefined) throw failure.reason;
}
