/** Mutants that make the servers, the REPL, the web UI or a restore expose or change the wrong data. */
import type { Mutant } from '../mutant.ts';
import { tested } from './explanations.ts';

const actions = 'test/unit/page/actions.test.ts';
const webUi = 'lib/local-cluster/web-ui';
const durability = 'test/threads/shared/durability.test.ts';

export const toolMutants: readonly Mutant[] = [
  tested(
    'page-ignores-secret',
    'the web UI accepts any secret of the right length',
    ['lib/local-cluster/web-ui/local-http-server.ts', '&& timingSafeEqual(given, expected)', ''],
    { file: 'test/threads/programs/page.test.ts', title: 'without the secret' },
  ),
  tested(
    'closed-socket-counts-as-root',
    'a socket that its process has closed is taken for one of root',
    ['lib/emulators/socket-table.ts', "if (inode === '0') continue;", ''],
    { file: 'test/unit/serve/socket-table.test.ts', title: 'has no owner' },
  ),
  tested(
    'output-file-is-public',
    'every user can read a new report',
    ['lib/terminal/output-file.ts', 'PRIVATE_MODE = 0o600', 'PRIVATE_MODE = 0o644'],
    { file: 'test/unit/cli/output-file.test.ts', title: 'only the owner' },
  ),
  tested(
    'tests-keep-real-endpoint',
    'tests connect to the server that the shell has configured',
    ['lib/emulators/test-environment.ts', '!isInherited || !env[name]', '!env[name]'],
    { file: 'test/unit/serve/test-environment.test.ts', title: 'already set is replaced' },
  ),
  tested(
    'client-accepts-weaker-host',
    'a client uses a host that does not fsync',
    ['workers/shared/host-failover.ts', 'await this.checkDurability(host);', ''],
    { file: durability, title: 'in its own process' },
  ),
  tested(
    'failover-weakens-durability',
    'a successor runs the nodes with its own weaker durability',
    ['workers/shared/host-election.ts', "if (durability === 'full')", 'if (false)'],
    { file: durability, title: 'from which it takes over' },
  ),
  tested(
    'restore-mixes-clusters',
    'a restore takes the newest backup of any cluster',
    ['workers/storage/backup/restore/restore.ts', 'checkOneCluster(source, selectable);', ''],
    { file: 'test/cli/restore.test.ts', title: 'two clusters' },
  ),
  tested(
    'script-survives-failed-use',
    'a script continues on the previous map after a failed `use`',
    ['lib/local-cluster/repl/repl.ts', 'SESSION_COMMANDS.includes(name) ||', ''],
    { file: 'test/cli/repl-scripts.test.ts', title: 'a script depends' },
  ),
  tested(
    'isolate-replaces-partition',
    'isolating a node reconnects the nodes that were isolated before',
    ['lib/faults/apply-fault.ts', 'groupsThatIsolate(ids, groups))', '[ids])'],
    { file: actions, title: 'concurrent isolations' },
  ),
  tested(
    'page-isolations-overlap',
    'of two concurrent isolations in the web UI, one is lost',
    [`${webUi}/calls.ts`, 'isolating = isolated.catch(() => {});', ''],
    { file: actions, title: 'concurrent isolations' },
  ),
  tested(
    'page-unblocks-nothing',
    'the web UI reports isolated nodes as unblocked',
    [`${webUi}/actions.ts`, "if (type === 'unblock') await checkBlocked(target, nodes);", ''],
    { file: actions, title: 'Unblock needs' },
  ),
  tested(
    'page-shows-late-response',
    'a panel shows the response to an earlier selection',
    [`${webUi}/browser/latest-request.ts`, 'if (this.pending !== own) return false;', ''],
    { file: 'test/unit/page/latest-request.test.ts', title: 'a replaced or canceled' },
  ),
  tested(
    'page-denies-quorum',
    'the web UI reports a lost quorum, although a client without a location reaches every side',
    [`${webUi}/read-quorum.ts`, 'client === undefined ||', 'client !== undefined &&'],
    { file: 'test/unit/page/topology.test.ts', title: 'a read quorum needs' },
  ),
  tested(
    'editor-serializes-json',
    'the item editor changes the spelling of numbers',
    [
      'lib/local-cluster/web-ui/items/json-layout.ts',
      "tokensOf(json).join('')",
      'JSON.stringify(JSON.parse(json))',
    ],
    { file: 'test/unit/page/json-layout.test.ts', title: 'spelling' },
  ),
];
