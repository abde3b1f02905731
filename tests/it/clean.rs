//! `chaos clean` and the temporary files of a process that was really killed.

use std::io::Read;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::Stdio;

use crate::program::{chaos, text};

fn clean(tmpdir: &Path, arguments: &[&str]) -> String {
    let mut command = chaos(&[&["clean"], arguments].concat());
    command
        .env("TMPDIR", tmpdir)
        .env("XDG_STATE_HOME", tmpdir)
        .env(
            "DOCKER_HOST",
            format!("unix://{}/none.sock", tmpdir.display()),
        );
    text(&command.output().unwrap())
}

#[test]
fn temporary_files_are_removed_once_their_process_is_dead_even_without_an_engine() {
    let [sockets, tmpdir] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let entries = || std::fs::read_dir(tmpdir.path()).unwrap().count();
    std::fs::create_dir(tmpdir.path().join("chaos-tmp-mine")).unwrap();
    // `setup` has written its files when it calls the engine, which never responds.
    let address = sockets.path().join("engine.sock");
    let engine = UnixListener::bind(&address).unwrap();
    let mut command = chaos(&["setup"]);
    command
        .env("TMPDIR", tmpdir.path())
        .env("DOCKER_HOST", format!("unix://{}", address.display()));
    let mut setup = command.stdout(Stdio::null()).spawn().unwrap();
    let (mut connection, _) = engine.accept().unwrap();
    connection.read_exact(&mut [0]).unwrap();
    crate::program::signal(&setup, "STOP");
    clean(tmpdir.path(), &["--all"]);
    let while_alive = entries();
    // Through its link, any other run on this machine could remove the directory first.
    for entry in std::fs::read_dir(tmpdir.path()).unwrap() {
        let _ = std::fs::remove_file(Path::new("/tmp").join(entry.unwrap().file_name()));
    }
    setup.kill().unwrap();
    setup.wait().unwrap();
    assert_eq!(while_alive, 2);
    clean(tmpdir.path(), &["--run", "another"]);
    assert!(clean(tmpdir.path(), &["--dry-run"]).contains("would remove the temporary files in"));
    assert_eq!(entries(), 2);
    assert!(clean(tmpdir.path(), &[]).contains("removed the temporary files in"));
    assert!(entries() == 1 && tmpdir.path().join("chaos-tmp-mine").exists());
}
