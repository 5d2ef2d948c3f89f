/**
 * The REPL commands for membership changes. A change starts immediately, unless it is being
 * collected with others in a plan.
 */

import { LIST_LENGTH_MAX, shortList } from '../../core/base/short-list.ts';
import { placedNodesOf, splitNames, Topology } from '../../faults/topology.ts';
import type { JoinOptions, RingPlan, RingPreview, RingTransition } from '../../index.ts';
import { InputError } from '../../terminal/exit.ts';
import { formatTable, plural, round } from '../../terminal/output.ts';
import { parseSettings, parseValue } from '../../terminal/settings.ts';
import {
  type CommandOutput,
  done,
  type ReplCommand,
  type ReplCommands,
  type ReplTarget,
} from './command.ts';
import { parseAll, summarizeMoves } from './summaries.ts';

/** The change of one node. */
interface PlanStep {
  addTo(plan: RingPlan): RingPlan;
  /** The node that the step adds, which later steps of the plan may name. */
  readonly newId?: string;
}

/**
 * Creates the commands `join`, `leave`, `replace`, `remove`, `weight`, `rack`, `plan`, `preview`,
 * `commit` and `discard`.
 * @param onCommit Receives each ring change when it starts.
 * @returns the commands, and a function that counts the changes that are waiting for `commit`, or
 * returns `null` if no plan is open
 */
export function planCommands(
  target: ReplTarget,
  onCommit: (change: RingTransition) => void,
): { readonly commands: ReplCommands; countPlanned(): number | null } {
  /**
   * The changes that are waiting for `commit`, or `null` if no plan is open and changes start
   * immediately.
   */
  let steps: readonly PlanStep[] | null = null;
  /**
   * Builds a new plan on each call, because a plan can be committed only once, even if the commit
   * fails.
   */
  const planOf = (some: readonly PlanStep[]): RingPlan =>
    some.reduce((plan, step) => step.addTo(plan), target.plan());
  const stepsBegun = (): readonly PlanStep[] => {
    if (steps === null) throw new InputError('There is no plan. Start one with `plan`.');
    return steps;
  };
  const showPlan = async (isComplete = false): Promise<CommandOutput> => {
    const begun = stepsBegun();
    const preview = await planOf(begun).preview();
    const head = `${plural(begun.length, 'change')} planned`;
    return { text: [head, ...describePreview(preview, isComplete)], result: preview };
  };
  const commit = async (some: readonly PlanStep[]): Promise<CommandOutput> => {
    const plan = planOf(some);
    const preview = await plan.preview();
    onCommit(await plan.commit());
    const text = [
      ...describePreview(preview),
      'Ring change started. Use `transfers` to see its progress, or `wait` to wait for it.',
    ];
    return { text, result: preview };
  };
  const topology = (): Topology => {
    const planned = (steps ?? []).flatMap(({ newId }) =>
      newId === undefined ? [] : [{ id: newId, rack: null, isLeaving: false }],
    );
    return new Topology([...placedNodesOf(target), ...planned]);
  };
  const stepsFor = (nodes: string, add: (plan: RingPlan, id: string) => RingPlan): PlanStep[] =>
    topology()
      .selectStaying(nodes)
      .map((id) => ({ addTo: (plan) => add(plan, id) }));
  const remove = (plan: RingPlan, id: string): RingPlan => {
    if (target.nodeIds.includes(id) && target.node(id).isUp) {
      const hint = `Use \`leave ${id}\` to move its data to the other nodes, or \`kill ${id}\` before you remove it.`;
      throw new InputError(`Node ${id} is still running. ${hint}`);
    }
    return plan.remove(id);
  };
  const change = (
    usage: string,
    about: string,
    stepsOf: (...words: string[]) => PlanStep[],
  ): ReplCommand => ({
    usage,
    about,
    async run(...given) {
      const added = stepsOf(...given);
      if (steps === null) return commit(added);
      const more = [...steps, ...added];
      // Building the plan validates the new change before it is added.
      planOf(more);
      steps = more;
      return done('Added to the plan. Use `preview` to see its effect, or `commit` to start it.');
    },
  });
  const commands: ReplCommands = {
    join: change(
      'IDS [weight=NUMBER] [rack=NAME]',
      'add new nodes, such as f or f,g,h, and move data to them; rack=zone-2 selects their zone',
      (ids, options = '') =>
        splitNames(ids!).map((newId) => ({
          newId,
          addTo: (plan) => plan.join(newId, parseJoinOptions(options)),
        })),
    ),
    leave: change(
      'NODES',
      'decommission nodes: move their data to the other nodes, then stop them',
      (nodes) => stepsFor(nodes!, (plan, id) => plan.leave(id)),
    ),
    replace: change('OLD NEW', 'replace nodes with the same number of new ones', (old, ids) => {
      const [oldIds, newIds] = [topology().selectStaying(old!), splitNames(ids!)];
      if (oldIds.length !== newIds.length) {
        throw new InputError(
          `Replacing ${shortList(oldIds)} needs ${plural(oldIds.length, 'new ID')}, but got ${newIds.length}. Pass one for each node, as in \`replace a,b f,g\`.`,
        );
      }
      return newIds.map((newId, index) => ({
        newId,
        addTo: (plan) => plan.replace(oldIds[index]!, newId),
      }));
    }),
    remove: change(
      'NODES',
      'remove nodes that are permanently down; their replicas are rebuilt from the other nodes',
      (nodes) =>
        topology()
          .select(nodes!)
          .map((id) => ({ addTo: (plan) => remove(plan, id) })),
    ),
    weight: change(
      'NODES NUMBER',
      'set how much data each of the nodes stores, relative to the other nodes',
      (nodes, weight) =>
        stepsFor(nodes!, (plan, id) => plan.setWeight(id, parseValue(weight!) as number)),
    ),
    rack: change(
      'NODES NAME',
      'assign nodes to a rack or zone, or to `none`; the replicas of a key are spread across racks',
      (nodes, rack) => stepsFor(nodes!, (plan, id) => plan.setRack(id, parseRack(rack!))),
    ),
    plan: {
      about: 'start a plan, which collects the ring changes above until you `commit` them',
      async run() {
        if (steps !== null) return showPlan();
        steps = [];
        return done('Ring changes are now collected until you `commit` or `discard` them.');
      },
    },
    preview: {
      usage: '[all]',
      about: 'show how much data the plan would move; `all` lists every node of a large cluster',
      run: async (word) => showPlan(parseAll('preview', word)),
    },
    commit: {
      about: 'start all planned changes together',
      async run() {
        const begun = stepsBegun();
        if (begun.length === 0)
          throw new InputError(
            'The plan is empty. Add a change such as `join f`, or `discard` the plan.',
          );
        const output = await commit(begun);
        steps = null;
        return output;
      },
    },
    discard: {
      about: 'discard the plan',
      async run() {
        stepsBegun();
        steps = null;
        return done('plan discarded');
      },
    },
  };
  return { commands, countPlanned: () => steps?.length ?? null };
}

export function parseJoinOptions(text: string): JoinOptions {
  return parseSettings(text, (value, name) =>
    name === 'rack' ? parseRack(value) : parseValue(value),
  );
}

/**
 * Parses a rack name, which stays a string even if it looks like a number. `none` means no rack.
 */
export function parseRack(name: string): string | null {
  return name === 'none' ? null : name;
}

function describePreview(preview: RingPreview, isComplete = false): string[] {
  const { members, moves, moveCountMin, recordCount, recordBytes, waitsFor, problems } = preview;
  const { balance, rackSpread } = preview;
  const rows = members.map(({ id, before, after }) => [id, String(before), String(after)]);
  const head = ['partition replicas', 'before', 'after'];
  const isSummary = !isComplete && members.length > LIST_LENGTH_MAX;
  const waits =
    isSummary && waitsFor.length > 1
      ? [`The change will wait for nodes ${shortList(waitsFor)}, which are down.`]
      : waitsFor.map((id) => `The change will wait for node ${id}, which is down.`);
  const size = `about ${plural(recordCount, 'record')}, ${plural(recordBytes, 'byte')}`;
  return [
    ...(isSummary ? summarizeMoves(head, members) : formatTable([head, ...rows])),
    `${plural(moves.length, 'replica')} to move (minimum possible: ${moveCountMin}): ${size}`,
    `balance ${round(balance.before, 2)} -> ${round(balance.after, 2)} (1 is perfect)`,
    `rack spread ${percent(rackSpread.before)} -> ${percent(rackSpread.after)}`,
    ...waits,
    ...preview.warnings,
    ...problems,
  ];
}

/** Formats a fraction as a percentage. It rounds down, so that only exactly 1 is shown as 100%. */
function percent(fraction: number): string {
  return `${Math.floor(fraction * 1000) / 10}%`;
}
