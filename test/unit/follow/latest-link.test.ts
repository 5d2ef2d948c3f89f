/** The link `latest` is switched in the way that Windows requires, and survives interruptions. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { LatestLink } from '../../../workers/storage/backup/follow/latest-link.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

/** On Unix, Node.js creates a symbolic link with an absolute path when it is asked for a junction. */
function junctionIn(target: string) {
  const [latest, copies] = [path.join(target, 'latest'), path.join(target, '.copies')];
  const [a, b] = [path.join(copies, 'a'), path.join(copies, 'b')];
  for (const copy of [a, b]) fs.mkdirSync(copy, { recursive: true });
  return { link: new LatestLink(latest, copies, true), latest, copies, a, b };
}

const newTarget = (t: ExecutionContext) => path.join(fs.realpathSync(quickFolder(t)), 'target');

/** Makes renames fail as on Windows, where the destination must not be a link to a directory. */
function renameLikeWindows(t: ExecutionContext, fails = (_from: string) => false): void {
  const { renameSync } = fs;
  fs.renameSync = (from, to) => {
    const isTaken = fs.lstatSync(to, { throwIfNoEntry: false })?.isSymbolicLink() === true;
    if (isTaken || fails(String(from))) throw new Error('The rename was rejected');
    renameSync(from, to);
  };
  t.teardown(() => {
    fs.renameSync = renameSync;
  });
}

test.serial(
  'on Windows, the `latest` backup junction is switched without renaming over it',
  (t) => {
    const { link, latest, copies, a, b } = junctionIn(newTarget(t));
    renameLikeWindows(t);
    link.checkSupport();
    for (const copy of [a, b, a]) {
      link.pointTo(copy);
      t.is(fs.realpathSync(latest), copy);
    }
    t.deepEqual(fs.readdirSync(copies), ['a', 'b']);
  },
);

test.serial(
  'the `latest` backup junction is restored after a failed or interrupted switch',
  (t) => {
    const { link, latest, a, b } = junctionIn(newTarget(t));
    link.pointTo(a);
    let failing = /new-link$/;
    renameLikeWindows(t, (from) => failing.test(from));
    t.throws(() => link.pointTo(b));
    t.is(fs.realpathSync(latest), a);
    // If the rollback fails too, the files are as they would be after a kill.
    failing = /-link$/;
    t.throws(() => link.pointTo(b));
    t.false(fs.existsSync(latest));
    failing = /^$/;
    link.recover();
    t.is(fs.realpathSync(latest), a);
  },
);

test('the `latest` backup junction is repaired after the backup directory was moved', (t) => {
  const target = newTarget(t);
  const { link, b } = junctionIn(target);
  link.pointTo(b);
  fs.renameSync(target, `${target}-moved`);
  const moved = junctionIn(`${target}-moved`);
  moved.link.recover();
  t.is(fs.realpathSync(moved.latest), moved.b);
});
