/** Mutants that state a cause without evidence, or hide the evidence for one. */
import type { Mutant } from '../mutant.ts';
import { tested } from './explanations.ts';

const history = 'lib/cluster/history';
const trial = 'lib/search/trial';
const causes = 'test/threads/programs/explain-causes.test.ts';
const explain = 'test/threads/programs/explain.test.ts';

export const evidenceMutants: readonly Mutant[] = [
  tested(
    'explain-blames-other-link',
    'a fault of another link is named as the cause of a dropped message',
    [`${history}/obstacles.ts`, 'covers?.(from, to)', 'covers !== undefined'],
    { file: causes, title: 'behind a message rule' },
  ),
  tested(
    'explain-blames-other-node',
    'a fault of another node is named as the cause of a missing reply',
    [`${history}/obstacles.ts`, 'one.subject === node &&', ''],
    { file: causes, title: 'a write to frozen replicas' },
  ),
  tested(
    'explain-overlooks-wipe',
    'a node has lost a write in a wipe, and the cause is called unknown',
    [`${history}/fault-spans.ts`, "['down', 'data loss']", "['down']"],
    { file: causes, title: 'on a wiped node' },
  ),
  tested(
    'explain-denies-late-write',
    'a write that is stored after its call has timed out is not linked to that call',
    [`${history}/failures.ts`, 'if (values.size === 1) {', 'if (false) {'],
    { file: explain, title: 'a map call that times out' },
  ),
  tested(
    'explain-ignores-stored-siblings',
    'siblings that no recorded read has returned are not explained',
    [`${history}/conflicts.ts`, 'values.length < 2 || isExplained', 'true'],
    { file: explain, title: 'stored siblings are explained' },
  ),
  tested(
    'history-hides-gap',
    'the history drops requests without saying so',
    [`${history}/request-history.ts`, 'this.addGap(request);', ''],
    { file: explain, title: 'it has dropped requests' },
  ),
  tested(
    'story-hides-transaction-keys',
    'a story omits the keys that the callback of a transaction uses',
    [`${trial}/call-keys.ts`, 'followViews(touched, given[0], followed);', ''],
    { file: 'test/cli/sim-story.test.ts', title: 'through every kind of call' },
  ),
  tested(
    'story-blames-other-instance',
    "an operation counts as interrupted by another instance's kill",
    [`${trial}/interruptions.ts`, 'victim === first.instance &&', ''],
    { file: 'test/unit/cli/interruptions.test.ts', title: 'of other instances' },
  ),
];
