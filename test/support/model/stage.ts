// The runs keep clients of kafkajs connected. Without this module's patch, each connection wakes every millisecond.
import '../../../src/kafka/kafkajs-client.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { countedWork } from '../fakes/counted-work.ts';
import { TestIssuer } from '../fakes/issuer.ts';
import { glueScript } from '../fakes/scripted-glue.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../fakes/scripted-registry.ts';
import { EmbeddedBroker } from '../kafka/embedded-broker.ts';
import { avroSchemas, glueVersions, idOf, type SchemaName } from './schemas.ts';

/** The servers that all runs share. */
export class Stage {
  readonly broker: EmbeddedBroker;
  readonly registry: ScriptedRegistry;
  readonly issuer: TestIssuer;

  private constructor(broker: EmbeddedBroker, registry: ScriptedRegistry, issuer: TestIssuer) {
    this.broker = broker;
    this.registry = registry;
    this.issuer = issuer;
  }

  static async start(): Promise<Stage> {
    const schemas = Object.entries(avroSchemas).map(([name, schema]) => [
      `schemas/ids/${idOf(name as SchemaName)}`,
      registered(JSON.stringify(schema)),
    ]);
    schemas.push(['', glueScript(glueVersions)]);
    // The library takes no clock, and must count its work as the nodes do.
    systemClock.workMs = countedWork();
    const broker = await EmbeddedBroker.launch({ flags: ['--flush', 'none'] });
    return new Stage(broker, await scriptedRegistry(Object.fromEntries(schemas)), await TestIssuer.start());
  }

  /** Makes the schema the latest one of the subject. */
  register(subject: string, name: SchemaName | undefined): void {
    if (name === undefined) return;
    const latest = registered(JSON.stringify(avroSchemas[name]), { id: idOf(name), version: 1, subject });
    this.registry.answers[`subjects/${subject}/versions/latest`] = latest;
  }

  async stop(): Promise<void> {
    delete systemClock.workMs;
    await this.registry.stop();
    await this.issuer.stop();
    await this.broker.stop();
  }
}
