/**
 * The REPL commands for fault injection, which kill and freeze nodes, slow down disks and disrupt the
 * network.
 */

import { shortList } from '../../core/base/short-list.ts';
import { applyFault } from '../../faults/apply-fault.ts';
import { parseDiskDelay, parseFault, parseSkew } from '../../faults/parse-fault.ts';
import { splitNames, topologyOf } from '../../faults/topology.ts';
import {
  type CommandOutput,
  done,
  type ReplCommand,
  type ReplCommands,
  type ReplTarget,
} from './command.ts';
import { formatDown } from './summaries.ts';

type Report = (ids: readonly string[], ...words: string[]) => CommandOutput;

/** Creates a command for each fault but `corrupt`. */
export function faultCommands(target: ReplTarget): ReplCommands {
  const command = (
    name: string,
    usage: string | null,
    about: string,
    report: Report,
  ): [string, ReplCommand] => [
    name,
    {
      ...(usage !== null && { usage }),
      about,
      async run(...given) {
        const words = given as string[];
        return report(await applyFault(parseFault({ name, words })!, target), ...words);
      },
    },
  ];
  const were =
    (past: string): Report =>
    (ids) =>
      done(`${shortList(ids)} ${past}`, `${ids.join(', ')} ${past}`);
  const wereUnlessDown =
    (past: string): Report =>
    (ids, nodes) => {
      const skipped = topologyOf(target)
        .select(nodes!)
        .filter((id) => !ids.includes(id));
      return {
        text: [`${shortList(ids)} ${past}`, ...formatDown(skipped)],
        result: `${ids.join(', ')} ${past}`,
      };
    };
  const reportLinks: Report = (_, from, to, text) => {
    const { length } = topologyOf(target).selectLinks(splitNames(from!), splitNames(to!));
    return done(
      length === 1
        ? `The link from ${from} to ${to} now has ${text}. Use \`heal\` to reset it.`
        : `The ${length} links from ${from} to ${to} now have ${text}. Use \`heal\` to reset them.`,
      'set',
    );
  };
  return Object.fromEntries([
    command('kill', 'NODES', 'stop nodes abruptly, as in a crash', were('killed')),
    command('restart', 'NODES', 'restart nodes', were('restarted')),
    command(
      'wipe',
      'NODES',
      'kill nodes and delete their files, as in a disk failure',
      were('wiped'),
    ),
    command(
      'slow-disk',
      'NODES DELAY',
      'delay each fsync of the nodes, such as by 200ms; 0 removes the delay',
      reportSlowDisks,
    ),
    command(
      'skew',
      'NODES OFFSET',
      "set the nodes' clocks ahead or behind, such as by 2s or -2s; 0 resets them",
      reportSkews,
    ),
    command(
      'partition',
      'a,b|c,d',
      'partition the network into groups of nodes or zones that cannot reach each other',
      () => done('network partitioned'),
    ),
    command(
      'isolate',
      'NODES',
      'cut a group of nodes off from all others, in addition to any existing partition',
      were('isolated'),
    ),
    command('heal', null, 'remove all network partitions and link faults', () =>
      done('network healed'),
    ),
    command(
      'link',
      'FROM TO NAME=NUMBER …',
      'inject faults into the links from some nodes to others, in that direction only, such as latencyMs=40 jitterMs=10 loss=0.01',
      reportLinks,
    ),
    command(
      'block',
      'FROM TO',
      'drop all messages from some nodes to others, in that direction only',
      (_, from, to) => done(`The links from ${from} to ${to} are blocked.`, 'blocked'),
    ),
    command(
      'unblock',
      'FROM TO',
      'undo `block`; partitions and other link faults remain',
      (_, from, to) => done(`Any blocks from ${from} to ${to} are removed.`, 'unblocked'),
    ),
    command('freeze', 'NODES', 'suspend nodes, as in a long GC pause', wereUnlessDown('frozen')),
    command('thaw', 'NODES', 'let frozen nodes continue', wereUnlessDown('thawed')),
  ]);
}

function reportSlowDisks(ids: readonly string[], nodes = '', delay = ''): CommandOutput {
  const delayMs = parseDiskDelay(delay);
  const normal =
    ids.length === 1
      ? `The disk of ${ids[0]} runs at normal speed.`
      : `The disks of ${shortList(ids)} run at normal speed.`;
  const slow = `Each fsync of ${shortList(ids)} now takes ${delayMs} ms longer. Use \`slow-disk ${nodes} 0\` to reset it.`;
  const result = nodes === ids[0] ? { id: nodes, delayMs } : { ids, delayMs };
  return { text: [delayMs === 0 ? normal : slow], result };
}

function reportSkews(ids: readonly string[], nodes = '', offset = ''): CommandOutput {
  const skewMs = parseSkew(offset);
  const clocks = ids.length === 1 ? `clock of ${ids[0]} is` : `clocks of ${shortList(ids)} are`;
  const skewed = `${Math.abs(skewMs)} ms ${skewMs > 0 ? 'ahead' : 'behind'}. Use \`skew ${nodes} 0\` to undo that`;
  return { text: [`The ${clocks} ${skewMs === 0 ? 'correct' : skewed}.`], result: { ids, skewMs } };
}
