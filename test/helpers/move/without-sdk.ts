/** A preload module for `node --import` that makes all AWS SDK packages unresolvable. */
import { registerHooks } from 'node:module';

registerHooks({
  resolve: (name, context, next) => next(name.replace(/^@aws-sdk\//, '@absent/'), context),
});
