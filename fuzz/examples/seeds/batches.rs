//! Batches and compressed bytes.

use model::batch::codec::compress;
use model::batch::{
    BatchBuilder, BatchProducer, Compression, Marker, NewRecord, Outcome, Stage,
    stamp_offset_epoch, stamp_stage,
};
use model::ids::{BatchSequence, ProducerEpoch, ProducerId};
use model::offset::{LeaderEpoch, Offset};
use model::wire::Writer;

use crate::{Seed, chosen};

fn name(codec: Compression) -> String {
    format!("{codec:?}").to_lowercase()
}

fn three_records(builder: BatchBuilder) -> Vec<u8> {
    let mut builder = builder;
    let headers: [(&[u8], Option<&[u8]>); 2] = [(b"trace", Some(b"1")), (b"empty", None)];
    let value = b"value ".repeat(8);
    let records = [
        NewRecord {
            headers: &headers,
            ..NewRecord::keyed(1_000, b"key", &value)
        },
        NewRecord::value(1_007, b"second"),
        NewRecord::tombstone(1_003, b"key"),
    ];
    for record in &records {
        builder.push(record).expect("three records fit");
    }
    builder.build().to_vec()
}

pub(crate) fn whole() -> Vec<Seed> {
    let producer = BatchProducer {
        id: ProducerId::new(4),
        epoch: ProducerEpoch::new(1),
        base_sequence: Some(BatchSequence::new(9)),
    };
    let mut seeds: Vec<Seed> = Compression::ALL
        .into_iter()
        .map(|codec| {
            let builder = BatchBuilder::new(1_000)
                .compression(codec)
                .producer(producer);
            (format!("three-{}", name(codec)), three_records(builder))
        })
        .collect();
    let plain = three_records(BatchBuilder::new(1_000));
    let marker = Marker {
        outcome: Outcome::Aborted,
        coordinator_epoch: 2,
    }
    .build(ProducerId::new(4), ProducerEpoch::new(1), 5)
    .to_vec();
    seeds.push((
        "empty".to_owned(),
        BatchBuilder::new(0).reaching(4).build().to_vec(),
    ));
    seeds.extend(delayed());
    seeds.push(("marker".to_owned(), marker.clone()));
    seeds.push(("joined".to_owned(), [plain.clone(), marker, plain].concat()));
    seeds
}

/// A parked batch, a batch of copies with its mark, and a checkpoint with a block, a cancellation and a schedule.
fn delayed() -> [Seed; 3] {
    let staged = |stage, value: &[u8], headers: &[(&[u8], Option<&[u8]>)]| {
        let mut builder = BatchBuilder::new(1_000);
        let record = NewRecord {
            headers,
            ..NewRecord::keyed(1_000, b"key", value)
        };
        builder.push(&record).expect("a record fits");
        let mut batch = builder.build();
        stamp_stage(&mut batch, stage);
        stamp_offset_epoch(&mut batch, Offset::new(9), LeaderEpoch::ZERO);
        batch.to_vec()
    };
    let instructions: [(&[u8], Option<&[u8]>); 3] = [
        (b"rmq-ttl", Some(b"30s")),
        (b"rmq-expire-at", Some(b"2030-01-31T09:00:00.5+02:00")),
        (b"rmq-schedule", Some(b"+02:00 */5 9-17 1,15 jan-jun mon")),
    ];
    let mark: [(&[u8], Option<&[u8]>); 1] = [(b"rmq-pass", Some(b"1 900 4 1000 8 6"))];
    let mut note = Writer::new();
    note.u8(1).u8(2).text("1 900 4 900 4 0").u64(8);
    note.count(1).u64(2).u64(5).i64(2_000).u64(1);
    note.count(1).u64(3).i64(2_000);
    note.count(1).u64(6).i64(500).text("@every 5m");
    note.flag(true).bytes(b"key").flag(false).count(0);
    [
        (
            "parked".to_owned(),
            staged(Stage::Parked, b"v", &instructions),
        ),
        (
            "published".to_owned(),
            staged(Stage::Published, b"v", &mark),
        ),
        (
            "checkpoint".to_owned(),
            staged(Stage::Note, note.as_slice(), &[]),
        ),
    ]
}

pub(crate) fn compressed() -> Vec<Seed> {
    let plain = b"some text that repeats, some text that repeats".repeat(3);
    let mut seeds = Vec::new();
    for (choice, codec) in (0_u8..).zip(Compression::ALL) {
        let mut packed = Vec::new();
        compress(codec, &plain, &mut packed).expect("text can be compressed");
        seeds.push((name(codec), chosen(choice, &packed)));
    }
    let framed = &seeds[2].1;
    // Behind choice, stream header and block length lies a raw block.
    seeds.push(("snappy-raw".to_owned(), chosen(2, &framed[21..])));
    seeds
}
