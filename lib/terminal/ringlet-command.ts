/**
 * A Commander command that prints each usage error as one line with advice, including Ringlet's own
 * "Did you mean" suggestions.
 */
import { Command, type ErrorOptions } from 'commander';
import { equivalentName, intendedName, suggestion } from '../core/base/suggestion.ts';
import { asSentence } from '../core/errors.ts';

/** Flags with which other benchmark tools limit the duration of a run. */
const DURATION_FLAGS = ['--seconds', '--time'];

export class RingletCommand extends Command {
  constructor(name?: string) {
    super(name);
    this.showSuggestionAfterError(false);
  }

  override createCommand(name?: string): Command {
    return new RingletCommand(name);
  }

  /** Commander calls this for every usage error, with a message such as `error: unknown option '--ui'`. */
  override error(message: string, options: ErrorOptions = {}): never {
    const text = message.replace(/^error: /, '').replace(/\s*\n\s*/g, ' ');
    const problem = asSentence(text.charAt(0).toUpperCase() + text.slice(1));
    const advice = this.adviceFor(options.code, /'(.*)'/.exec(text)?.[1] ?? '');
    return super.error(`ringlet: ${problem} ${advice}`.trimEnd(), options);
  }

  /**
   * Returns the advice for a usage error.
   * @param word The command-line argument that the error message quotes.
   */
  private adviceFor(code: string | undefined, word: string): string {
    const help = this.createHelp();
    const seeHelp = `Run \`${pathOf(this)} --help\``;
    switch (code) {
      case 'commander.unknownCommand': {
        const names = help.visibleCommands(this).map((command) => command.name());
        return suggestion(word, names) || `${seeHelp} to list the commands.`;
      }
      case 'commander.unknownOption': {
        const given = word.replace(/=.*/, '');
        if (this.name() === 'bench' && DURATION_FLAGS.includes(given)) {
          return 'To run for a fixed time, use `--duration`, as in `--duration 30s`.';
        }
        const flags = help.visibleOptions(this).flatMap(({ long }) => long ?? []);
        const flag = intendedFlag(given, flags);
        return suggestion(flag, flags) || `${seeHelp} to list the options.`;
      }
      case 'commander.invalidArgument':
        // No advice is added, because the error message already says which values are valid.
        return '';
      case 'commander.conflictingOption':
        return 'Remove one of them.';
      default:
        return `${seeHelp} for usage.`;
    }
  }
}

/**
 * Returns the flag that the user probably meant, or `null`. Flags are compared without their
 * dashes, which would make all short flags look similar.
 */
function intendedFlag(given: string, flags: readonly string[]): string | null {
  const withoutDashes = (flag: string) => flag.replace(/^-+/, '');
  const name = intendedName(withoutDashes(given), flags.map(withoutDashes));
  return equivalentName(given, flags) ?? (name === null ? null : `--${name}`);
}

/** Returns the full name of a command, such as `ringlet paper fig8`. */
function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`;
}
