/** The REPL commands that show the ring and control its latest change. */
import { setTimeout } from 'node:timers/promises';
import { LIST_LENGTH_MAX, shortList } from '../../core/base/short-list.ts';
import { zoneNameOf } from '../../core/config/zones.ts';
import { topologyOf } from '../../faults/topology.ts';
import type { ClusterRing, RingTransfer, RingTransition } from '../../index.ts';
import { InputError } from '../../terminal/exit.ts';
import { formatTable, plural } from '../../terminal/output.ts';
import {
  type CommandOutput,
  done,
  type ReplCommands,
  type ReplTarget,
  type Screen,
  usageError,
} from './command.ts';
import { hasFaults } from './resolve-collection.ts';
import { summarizeMembers } from './summaries.ts';

const NOTHING_CHANGED = 'No ring change is in progress, and this session has not started one.';

type Outcome = 'paused' | 'resumed' | 'canceled';

function missingPartition(name: string, nodeCommand: string): InputError {
  const { message } = usageError(name, '[NODE PARTITION]');
  return new InputError(`${message}. To ${name} the node itself, use \`${nodeCommand}\`.`);
}

/** The maximum number of transfers that `transfers` lists. The rest are only counted. */
const TRANSFER_COUNT_MAX = 16;

const HANDOVER_POLL_MS = 50;

/**
 * Creates the commands `pause`, `resume`, `cancel`, `ring`, `transfers` and `wait`.
 * @param lastChange Returns the ring change that the commands control, or `null` if there is none.
 */
export function changeCommands(
  target: ReplTarget,
  screen: Screen | null,
  lastChange: () => RingTransition | null,
): ReplCommands {
  /** Applies an action to the transfers of one partition to some nodes. */
  const control = async (
    nodes: string,
    partition: string,
    outcome: Outcome,
    act: (transfer: RingTransfer) => Promise<boolean>,
  ): Promise<CommandOutput> => {
    const transfers = (await lastChange()?.transfers()) ?? [];
    const topology = topologyOf(target);
    // The target of a transfer may have left the cluster since, so a single ID is not validated.
    const isGroup = nodes.includes(',') || topology.zones.has(nodes);
    const ids = isGroup ? topology.select(nodes) : [nodes];
    const selected = transfers.filter(
      (t) => ids.includes(t.to) && String(t.partition) === partition,
    );
    if (selected.length === 0) {
      throw new InputError(
        `Partition ${partition} is not being transferred to node ${ids.join(' or ')}. Use \`transfers\` to list the transfers.`,
      );
    }
    const changed: string[] = [];
    for (const transfer of selected) if (await act(transfer)) changed.push(transfer.to);
    if (changed.length === 0) {
      return done('This transfer has nothing to copy at the moment.');
    }
    return done(`transfer of partition ${partition} to ${changed.join(', ')} ${outcome}`);
  };
  /** Applies an action to the latest ring change as a whole. */
  const controlLast = async (
    outcome: Outcome,
    act: (change: RingTransition) => Promise<void>,
  ): Promise<CommandOutput> => {
    const change = lastChange();
    if (change === null) throw new InputError(NOTHING_CHANGED);
    await act(change);
    return done(`ring change ${outcome}`);
  };
  /**
   * Throws if `wait` would block a script forever, because the change is paused or needs a node
   * that is down.
   */
  const checkMoves = async (change: RingTransition): Promise<void> => {
    const { waitingFor, isPaused } = await change.progress();
    if (isPaused) throw new InputError('The ring change is paused. Run `resume` before `wait`.');
    const down = waitingFor.find((id) => !target.node(id).isUp);
    if (down === undefined) return;
    throw new InputError(
      `The ring change is waiting for node ${down}, which is down. Run \`restart ${down}\` or \`remove ${down}\` before \`wait\`.`,
    );
  };
  return {
    pause: {
      usage: '[NODE PARTITION]',
      about:
        'pause the ring change; `pause b 7` pauses only the transfer of ring partition 7 (a slice of the data) to node b',
      async run(id, partition) {
        if (id === undefined) return controlLast('paused', (change) => change.pause());
        if (partition === undefined) throw missingPartition('pause', `freeze ${id}`);
        return control(id, partition, 'paused', (t) => t.pause());
      },
    },
    resume: {
      usage: '[NODE PARTITION]',
      about: 'resume the ring change, or one transfer',
      async run(id, partition) {
        if (id === undefined) return controlLast('resumed', (change) => change.resume());
        if (partition === undefined) throw missingPartition('resume', `thaw ${id}`);
        return control(id, partition, 'resumed', (t) => t.resume());
      },
    },
    cancel: {
      usage: '[NODE PARTITION]',
      about: 'roll back the ring change, or cancel only one transfer, as in `cancel b 7`',
      async run(id, partition) {
        if (id === undefined) return controlLast('canceled', (change) => change.cancel());
        if (partition === undefined) throw usageError('cancel', '[NODE PARTITION]');
        return control(id, partition, 'canceled', (t) => t.cancel());
      },
    },
    ring: {
      usage: '[all|watch]',
      about:
        'show the members of the ring and its pending changes; `all` lists every node of a large cluster, and `watch` updates the view live',
      async run(word) {
        if (word === undefined || word === 'all')
          return describeRing(target.ring(), word === 'all');
        if (word !== 'watch') throw usageError('ring', '[all|watch]');
        return follow(screen, async () => ({ ...describeRing(target.ring()), isDone: false }));
      },
    },
    transfers: {
      about:
        'list the transfers of the latest ring change; each moves one numbered slice of the data (a ring partition) to a node',
      async run() {
        const change = lastChange();
        if (change === null) return done(NOTHING_CHANGED);
        return follow(screen, () => describeTransfers(change));
      },
    },
    wait: {
      about: 'wait until the latest ring change has finished',
      async run() {
        const change = lastChange();
        if (change === null) {
          // The change of an earlier session has no handle once it has taken effect, although nodes
          // may still be handing over their old replicas. A fault could block that forever.
          while ((await target.isHandingOver?.()) && !(await hasFaults(target)))
            await setTimeout(HANDOVER_POLL_MS);
          return done(NOTHING_CHANGED);
        }
        let hasFailed = false;
        change.done.catch(() => {
          hasFailed = true;
        });
        // An interactive user sees what the change is waiting for, and can stop waiting.
        const seen = await follow(screen, async () => {
          const output = await describeTransfers(change);
          return {
            ...output,
            isDone: output.isDone || hasFailed,
            text: [output.text[0]!, 'press Enter to stop waiting'],
          };
        });
        if (screen !== null && !seen.isDone) return { ...seen, text: seen.text.slice(0, 1) };
        if (!seen.isDone) await checkMoves(change);
        await change.done;
        return done('done');
      },
    },
  };
}

interface ProgressOutput extends CommandOutput {
  /** True if the output is final and needs no more updates. */
  readonly isDone: boolean;
}

/**
 * Refreshes an output in the live view until it is final or the user stops it. Without a screen,
 * the output is read once.
 */
async function follow(
  screen: Screen | null,
  readOutput: () => Promise<ProgressOutput>,
): Promise<ProgressOutput> {
  let output = await readOutput();
  while (!output.isDone && (await screen?.show(output.text)) === true) output = await readOutput();
  screen?.clear();
  return output;
}

function describeRing(ring: ClusterRing, isComplete = false): CommandOutput {
  const head = `ring epoch ${ring.epoch}, ${plural(ring.partitionCount, 'partition')}`;
  const changes = ring.pending.map(({ type, node }) => `${type} ${node ?? ''}`);
  if (!isComplete && ring.members.length > LIST_LENGTH_MAX) {
    const text = [
      `${head}, ${plural(ring.members.length, 'node')}`,
      ...summarizeMembers(ring.members),
      ...(changes.length > 0 ? [`pending: ${shortList(changes)}`] : []),
      'Use `ring all` to list every node.',
    ];
    return { text, result: ring };
  }
  const rows = ring.members.map(({ id, status, weight, rack, partitionCount }) => [
    ...[
      id,
      status,
      `weight ${weight}`,
      zoneNameOf(rack ?? '-'),
      plural(partitionCount, 'partition'),
    ],
  ]);
  const pending = changes.map((change) => `pending: ${change}`);
  return { text: [head, ...formatTable(rows), ...pending], result: ring };
}

async function describeTransfers(change: RingTransition): Promise<ProgressOutput> {
  const [progress, transfers] = await Promise.all([change.progress(), change.transfers()]);
  const { stage, isPaused, waitingFor, movedCount } = progress;
  const held = isPaused && stage !== 'done' ? ', paused until `resume`' : '';
  const waits = waitingFor.length === 0 ? '' : `, waiting for ${shortList(waitingFor)}`;
  const states = ['waiting', 'copying', 'paused', 'comparing', 'copied', 'done'] as const;
  const counts = states.map((state) => [
    state,
    String(transfers.filter((transfer) => transfer.state === state).length),
  ]);
  const left = transfers.filter(({ state }) => state !== 'copied' && state !== 'done');
  const rows = left
    // Transfers that have started are listed before those that are waiting.
    .toSorted((a, b) => Number(a.state === 'waiting') - Number(b.state === 'waiting'))
    .slice(0, TRANSFER_COUNT_MAX)
    .map(({ to, partition, source, recordCount, bytes, state }) => [
      ...[to, String(partition), source ?? '-', String(recordCount), String(bytes), state],
    ]);
  const table = [['node', 'partition', 'source', 'records', 'bytes', 'state'], ...rows];
  const text = [
    `${stage}${held}${waits}; ${plural(movedCount, 'record')} moved`,
    ...formatTable(counts),
    ...(rows.length === 0 ? [] : ['', ...formatTable(table)]),
    ...(rows.length < left.length ? [`and ${left.length - rows.length} more`] : []),
  ];
  return { text, result: { ...progress, transfers }, isDone: stage === 'done' };
}
