// KafkaJS in one cell of logins.py.
const { existsSync, readFileSync } = require('fs')
const { setTimeout } = require('timers/promises')
const { Kafka, Partitioners, logLevel } = require('kafkajs')

const env = (name) => process.env[`LOGIN_${name}`]
const pem = (name) => readFileSync(`${env('CERTS')}/${name}.pem`)
const topic = env('TOPIC')
const settings = { brokers: [process.argv[2]], ssl: { ca: pem('authority') }, logLevel: logLevel.ERROR, connectionTimeout: 10000 }
settings.ssl.maxVersion = `TLSv${env('TLS')}`
if (env('MECHANISM') === 'certificate') {
  settings.ssl.cert = settings.ssl.key = pem('client')
} else {
  const oauthBearerProvider = async () => ({ value: env('SECRET') })
  settings.sasl = { mechanism: env('MECHANISM'), username: env('USER'), password: env('SECRET'), oauthBearerProvider }
  // By default it renews ten seconds before the end, which is the whole session here.
  settings.reauthenticationThreshold = 2000
}

async function main() {
  const kafka = new Kafka(settings)
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 500 })
  await producer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  let [written, read] = [0, 0]
  const eachMessage = async ({ message }) => {
    if (String(message.value) === String(read++)) return
    console.error(`record ${read - 1} is ${message.value}`)
    process.exit(1)
  }
  await consumer.run({ eachMessage })
  while (!existsSync(env('STOP'))) {
    await producer.send({ topic, messages: Array.from({ length: 100 }, () => ({ value: String(written++) })) })
    do await setTimeout(100)
    while (read < written)
    console.log(read)
  }
  await Promise.all([producer.disconnect(), consumer.disconnect()])
}

main()
