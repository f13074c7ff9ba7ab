use super::{Recording, parse, table};

const HEADER: &str = "seconds,bundle,broker,rate_in,rate_out,bytes_in,bytes_out\n";

fn trace([first, second]: [&str; 2], [a, b]: [&str; 2]) -> String {
    format!("{HEADER}{first},t/a,{a},1.5,2,3,4\n{first},t/b,{b},5,6,7,8\n{second},t/a,{a},9,10,11,12\n")
}

fn plain() -> String {
    trace(["0", "60"], ["0", "1"])
}

fn read(bytes: impl AsRef<[u8]>) -> Recording {
    parse(&table::decode(bytes.as_ref()), 2, 600.0).unwrap()
}

#[test]
fn plain_trace_is_read() {
    let Recording { lines, bundles } = read(plain());
    assert_eq!(bundles[1], ("t/b/0x00000000_0xffffffff".to_owned(), 1));
    assert_eq!((lines[2].at, lines[2].root, lines[2].rates, lines[2].bytes), (60.0, 0, [9.0, 10.0], [11.0, 12.0]));
}

#[test]
fn exported_layouts_give_the_same_recording() {
    let reordered = "Note,Bytes Out,bytesIn,RATE_OUT,msgRateIn,Host,Bundle,Time\n\
                     x,12,11,10,9,0,t/a,60\n,4,3,2,1.5,0,t/a,0\n,8,7,6,5,1,t/b,0";
    for text in [
        plain().replace(',', ";").replace('.', ","),
        plain().replace(',', "\t"),
        plain().replace('\n', ",\r\n  \r\n,,,\r\n"),
        format!("\u{feff}Cluster load; January\n\n{}{HEADER}# end\n", plain()),
        reordered.to_owned(),
        trace(["0", "60"], ["east:8080", "west:8080"]),
    ] {
        assert_eq!(read(&text), read(plain()), "{text}");
    }
    let utf16: Vec<u8> = format!("\u{feff}{}", plain()).encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(read(utf16), read(plain()));
}

#[test]
fn absolute_times_count_from_the_first_row() {
    for times in [
        ["1700000000", "1700000060"],
        ["1700000000000", "1700000060000"],
        ["2025-01-31T23:59:30Z", "2025-02-01T01:00:30.000+01:00"],
        ["2025-01-31 12:00:00", "2025-01-31 12:01"],
    ] {
        assert_eq!(read(trace(times, ["0", "1"])), read(plain()), "{times:?}");
    }
}

#[test]
fn ambiguous_or_impossible_values_are_rejected_with_their_line() {
    for (text, line, message) in [
        (trace(["0", "60"], ["0", "9"]), 3, "only 2 hosts"),
        (trace(["0", "60"], ["a", "b"]) + "60,t/c,c,1,1,1,1", 5, "only 2 hosts"),
        (trace(["0", "01/02/2025"], ["0", "1"]), 4, "ISO 8601"),
        (plain() + "\n\n60,t/a,0,\"1,234\",1,1,1", 7, "thousands separators"),
        (plain() + "60,t/a,0,1,234,1,1,1", 5, "8 values"),
        (plain() + "60,t/a,0,NaN,1,1,1", 5, "rate_in"),
        (plain().replacen('\n', ",rate_in\n", 1), 1, "duplicated"),
        (String::new(), 1, "missing"),
    ] {
        let error = parse(&text, 2, 600.0).unwrap_err();
        assert!(error.line == line && error.message.contains(message), "{error:?} for {text}");
    }
}
