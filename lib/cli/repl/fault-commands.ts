/**
 * The REPL commands for fault injection, which kill nodes, slow down disks and disrupt the network.
 */
import { done, type ReplCommand, type ReplCommands, type ReplTarget } from './command.ts';
import { parseDiskDelay, parseGroups } from './parse.ts';
import { parseSettings } from './settings.ts';

/** Creates the commands `kill`, `restart`, `wipe`, `slow-disk`, `partition`, `heal` and `link`. */
export function faultCommands({ network, node }: ReplTarget): ReplCommands {
  const nodeCommand = (
    about: string,
    past: string,
    act: (id: string) => Promise<void>,
  ): ReplCommand => ({
    usage: 'NODE',
    about,
    async run(id) {
      await act(id!);
      return done(`${id} ${past}`);
    },
  });
  return {
    kill: nodeCommand('stop a node abruptly, as in a crash', 'killed', (id) => node(id).kill()),
    restart: nodeCommand('restart a node', 'restarted', (id) => node(id).restart()),
    wipe: nodeCommand('kill a node and delete its files, as in a disk failure', 'wiped', (id) =>
      node(id).wipe(),
    ),
    'slow-disk': {
      usage: 'NODE DELAY',
      about: 'delay each fsync of a node, such as by 200ms; 0 removes the delay',
      async run(id, delay) {
        const delayMs = parseDiskDelay(delay!);
        await node(id!).slowDisk(delayMs);
        const text =
          delayMs === 0
            ? `The disk of ${id} runs at normal speed.`
            : `Each fsync of ${id} now takes ${delayMs} ms longer. Use \`slow-disk ${id} 0\` to reset it.`;
        return { text: [text], result: { id, delayMs } };
      },
    },
    partition: {
      usage: 'a,b|c,d',
      about: 'partition the network into groups of nodes that cannot reach each other',
      async run(text) {
        const groups = parseGroups(text!);
        await network.partition(groups);
        return done('network partitioned', 'links cut');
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
        'inject faults into the link from one node to another, such as latencyMs=40 jitterMs=10 loss=0.01',
      async run(from, to, settings) {
        await network.link(from!, to!).set(parseSettings(settings!));
        return done(
          `The link from ${from} to ${to} now has ${settings}. Use \`heal\` to reset it.`,
          'set',
        );
      },
    },
  };
}
