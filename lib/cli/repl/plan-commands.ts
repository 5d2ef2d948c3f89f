/**
 * The REPL commands for membership changes. A change starts immediately, unless it is being
 * collected with others in a plan.
 */
import type { JoinOptions, RingPlan, RingPreview, RingTransition } from '../../index.ts';
import { InputError } from '../../terminal/exit.ts';
import { formatTable, plural, round } from '../../terminal/output.ts';
import {
  type CommandOutput,
  done,
  type ReplCommand,
  type ReplCommands,
  type ReplTarget,
} from './command.ts';
import { parseSettings, parseValue } from './settings.ts';

/** A function that adds one change to a ring plan. */
type PlanStep = (plan: RingPlan) => RingPlan;

/**
 * Creates the commands `join`, `leave`, `replace`, `remove`, `weight`, `rack`, `plan`, `preview`,
 * `commit` and `discard`.
 * @param onCommit Receives each ring change when it starts.
 */
export function planCommands(
  target: ReplTarget,
  onCommit: (change: RingTransition) => void,
): ReplCommands {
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
    some.reduce((plan, step) => step(plan), target.plan());
  const stepsBegun = (): readonly PlanStep[] => {
    if (steps === null) throw new InputError('There is no plan. Start one with `plan`.');
    return steps;
  };
  const showPlan = async (): Promise<CommandOutput> => {
    const begun = stepsBegun();
    const preview = await planOf(begun).preview();
    const head = `${plural(begun.length, 'change')} planned`;
    return { text: [head, ...describePreview(preview)], result: preview };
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
  const change = (
    usage: string,
    about: string,
    collect: (plan: RingPlan, ...words: string[]) => RingPlan,
  ): ReplCommand => ({
    usage,
    about,
    async run(...given) {
      const step: PlanStep = (plan) => collect(plan, ...given);
      if (steps === null) return commit([step]);
      const more = [...steps, step];
      // Building the plan validates the new change before it is added.
      planOf(more);
      steps = more;
      return done(
        'Added to the plan. Use `preview` to see its effect, or `commit` to start it.',
        'planned; `preview` shows the effect of the plan, `commit` starts it',
      );
    },
  });
  return {
    join: change(
      'ID [weight=NUMBER] [rack=NAME]',
      'add a new node to the cluster and move data to it',
      (plan, id, options) => plan.join(id!, parseJoinOptions(options ?? '')),
    ),
    leave: change(
      'NODE',
      'decommission a node: move its data to the other nodes, then stop it',
      (plan, id) => plan.leave(id!),
    ),
    replace: change('OLD NEW', 'replace a node with a new one', (plan, old, id) =>
      plan.replace(old!, id!),
    ),
    remove: change(
      'NODE',
      'remove a node that is permanently down; its replicas are rebuilt from the other nodes',
      (plan, id) => {
        if (target.nodeIds.includes(id!) && target.node(id!).isUp) {
          const hint = `Use \`leave ${id}\` to move its data to the other nodes, or \`kill ${id}\` before you remove it.`;
          throw new InputError(`Node ${id} is still running. ${hint}`);
        }
        return plan.remove(id!);
      },
    ),
    weight: change(
      'NODE NUMBER',
      'set how much data a node stores, relative to the other nodes',
      (plan, id, weight) => plan.setWeight(id!, parseValue(weight!) as number),
    ),
    rack: change(
      'NODE NAME',
      'assign a node to a rack, or to `none`; the replicas of a key are spread across racks',
      (plan, id, rack) => plan.setRack(id!, parseRack(rack!)),
    ),
    plan: {
      about: 'start a plan, which collects the ring changes above until you `commit` them',
      async run() {
        if (steps !== null) return showPlan();
        steps = [];
        return done(
          'Ring changes are now collected until you `commit` or `discard` them.',
          'changes of the ring now wait for `commit`; `discard` drops them',
        );
      },
    },
    preview: {
      about: 'show how much data the plan would move',
      run: showPlan,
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
        return done('plan discarded', 'plan dropped');
      },
    },
  };
}

function parseJoinOptions(text: string): JoinOptions {
  return parseSettings(text, (value, name) =>
    name === 'rack' ? parseRack(value) : parseValue(value),
  );
}

/**
 * Parses a rack name, which stays a string even if it looks like a number. `none` means no rack.
 */
function parseRack(name: string): string | null {
  return name === 'none' ? null : name;
}

function describePreview(preview: RingPreview): string[] {
  const { members, moves, moveCountMin, recordCount, recordBytes, waitsFor, problems } = preview;
  const { balance, rackSpread } = preview;
  const rows = members.map(({ id, before, after }) => [id, String(before), String(after)]);
  const size = `about ${plural(recordCount, 'record')}, ${plural(recordBytes, 'byte')}`;
  return [
    ...formatTable([['partition replicas', 'before', 'after'], ...rows]),
    `${plural(moves.length, 'replica')} to move (minimum possible: ${moveCountMin}): ${size}`,
    `balance ${round(balance.before, 2)} -> ${round(balance.after, 2)} (1 is perfect)`,
    `rack spread ${percent(rackSpread.before)} -> ${percent(rackSpread.after)}`,
    ...waitsFor.map((id) => `The change will wait for node ${id}, which is down.`),
    ...problems,
  ];
}

/** Formats a fraction as a percentage. It rounds down, so that only exactly 1 is shown as 100%. */
function percent(fraction: number): string {
  return `${Math.floor(fraction * 1000) / 10}%`;
}
