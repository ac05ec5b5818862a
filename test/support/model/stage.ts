import { type Admin, Partitioners, type Producer } from 'kafkajs';
import { kafkajsClient } from '../kafka/client.ts';
import { EmbeddedBroker } from '../kafka/embedded-broker.ts';
import { registered, type ScriptedRegistry, scriptedRegistry } from '../scripted-registry.ts';
import { avroSchemas, idOf, type SchemaName } from './schemas.ts';

/** The servers that all runs share, and the foreign producer. */
export class Stage {
  readonly broker: EmbeddedBroker;
  readonly registry: ScriptedRegistry;
  readonly admin: Admin;
  readonly producer: Producer;

  private constructor(broker: EmbeddedBroker, registry: ScriptedRegistry) {
    this.broker = broker;
    this.registry = registry;
    const kafka = kafkajsClient(broker, { connectionTimeout: 20_000 });
    this.admin = kafka.admin();
    this.producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  }

  static async start(): Promise<Stage> {
    const schemas = Object.entries(avroSchemas).map(([name, schema]) => [
      `schemas/ids/${idOf(name as SchemaName)}`,
      registered(JSON.stringify(schema)),
    ]);
    const broker = await EmbeddedBroker.launch({ flags: ['--flush', 'none'] });
    const stage = new Stage(broker, await scriptedRegistry(Object.fromEntries(schemas)));
    await Promise.all([stage.admin.connect(), stage.producer.connect()]);
    return stage;
  }

  /** Makes the schema the latest one of the subject. */
  register(subject: string, name: SchemaName | undefined): void {
    if (name === undefined) return;
    const latest = registered(JSON.stringify(avroSchemas[name]), { id: idOf(name), version: 1, subject });
    this.registry.answers[`subjects/${subject}/versions/latest`] = latest;
  }

  async stop(): Promise<void> {
    await Promise.all([this.admin.disconnect(), this.producer.disconnect(), this.registry.stop()]);
    await this.broker.stop();
  }
}
