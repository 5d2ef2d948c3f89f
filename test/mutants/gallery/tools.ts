/** Mutants that make the servers, the REPL, the web UI or a restore expose or change the wrong data. */
import type { Mutant } from '../mutant.ts';
import { tested } from './explanations.ts';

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
    ['lib/testing/serve/socket-table.ts', "if (inode === '0') continue;", ''],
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
    ['lib/testing/serve/test-environment.ts', '!isInherited || !env[name]', '!env[name]'],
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
    ['workers/backup/restore/restore.ts', 'checkOneCluster(source, selectable);', ''],
    { file: 'test/cli/restore.test.ts', title: 'two clusters' },
  ),
  tested(
    'script-survives-failed-use',
    'a script continues on the previous map after a failed `use`',
    ['lib/local-cluster/repl/repl.ts', 'SESSION_COMMANDS.includes(name) ||', ''],
    { file: 'test/cli/repl-scripts.test.ts', title: 'a script depends' },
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
